package open

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestRetentionInURL(t *testing.T) {
	for _, c := range []struct {
		text, rest string
		hours      int
	}{
		{"sqlite://a.db", "sqlite://a.db", 1},
		{"sqlite://a%3F.db?retention=720h\n", "sqlite://a%3F.db", 720},
		{"sqlite://a.db?retention=7d", "sqlite://a.db", 168},
		{"postgres://h/d?retention=1d12h", "postgres://h/d", 36},
		{"postgres://h/d?retention=72h", "postgres://h/d", 72},
		{"postgres://h/d?sslmode=require&retention=72h&password=a+b;c", "postgres://h/d?sslmode=require&password=a+b;c", 72},
	} {
		errOpened := errors.New("opened")
		open, err := withRetention(c.text, func(rest string) (opener, error) {
			return func(_ context.Context, cfg Config) (Store, error) {
				if rest != c.rest || cfg.Retention != time.Duration(c.hours)*time.Hour {
					t.Errorf("%q: got %q and %v, want %q and %d hours", c.text, rest, cfg.Retention, c.rest, c.hours)
				}
				return nil, errOpened
			}, nil
		})
		if err == nil {
			_, err = open(t.Context(), Config{Retention: time.Hour})
		}
		if !errors.Is(err, errOpened) {
			t.Errorf("%q: %v", c.text, err)
		}
	}
}

func TestInvalidRetention(t *testing.T) {
	for _, store := range []string{"sqlite://a.db", "postgres://h/d"} {
		for _, value := range []string{"", "30", "0d", "1w", "0s", "-1h", "1h&retention=2h"} {
			if err := Check(store + "?retention=" + value); !errors.Is(err, ErrURL) {
				t.Errorf("%s with %q: got %v, want ErrURL", store, value, err)
			}
		}
	}
}

// An existing file keeps its URL, even if its name looks like the parameter.
func TestFileNamedLikeRetention(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not allow a question mark in the name of a file")
	}
	path := filepath.Join(t.TempDir(), "a.db?retention=1h")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, _ := File("sqlite://" + path); got != path {
		t.Errorf("got %q, want %q", got, path)
	}
}
