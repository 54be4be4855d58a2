package open_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gofrs/flock"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func TestFileIsCreatedOnlyOnRequest(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a b.db")
	if _, err := open.Open(t.Context(), "sqlite://"+file, open.Config{}); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("got %v, want that the file does not exist", err)
	}
	for _, create := range []bool{true, false} {
		s, err := open.Open(t.Context(), "sqlite://"+file, open.Config{Create: create})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestInvalidURLErrorOmitsPassword(t *testing.T) {
	for _, text := range []string{
		"", "journal.db", "sqlite://", "mysql://u:secret@h/d", "postgres://u:secret@h:x y/d?schema=a",
		"postgres://u:1#secret@h/d", "postgres://u:1/secret@h/d", "postgres://u:1?secret@h/d", "postgres://h/:secret@h", "postgres://u:1@secret@h/d",
		"postgres://u:secret%zz@h/d", "postgres://u:a secret@h/d", "postgres://u:[secret]@h:x/d?schema=a",
		"postgres://u:secret%40h:5/d", "postgres://h:x/d&password=secret", "postgres://h/d?user=u;password=secret", "postgres://h/d?password=a&secret",
		"postgres://u:secret@h/d?auth=kerberos", "dynamodb://u:secret@table", "dynamodb://t?nonsense=1", "://secret",
	} {
		s, err := open.Open(t.Context(), text, open.Config{})
		if s != nil || !errors.Is(err, open.ErrURL) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, %v, want ErrURL without the password", text, s, err)
		}
		if checked := open.Check(text); !errors.Is(checked, open.ErrURL) || checked.Error() != err.Error() {
			t.Errorf("%q: Check got %v, want %v", text, checked, err)
		}
	}
}

func TestNameMasksPassword(t *testing.T) {
	for text, want := range map[string]string{
		"sqlite:///a/b.db":                          "sqlite:///a/b.db",
		"postgres://u:secret@h/d?schema=x":          "postgres://u:xxxxx@h/d?schema=x",
		"postgres://h/d?user=u&password=secret":     "postgres://h/d?password=xxxxx&user=u",
		"postgres://h/d?sslpassword=secret":         "postgres://h/d?sslpassword=xxxxx",
		"postgres://h/d?a=b;password=secret":        "postgres://h/d",
		"postgres://u:1#secret@h/d":                 "postgres:…",
		"postgres://u:1/secret@h/d":                 "postgres:…",
		"postgres://u:1@secret@h/d":                 "postgres:…",
		"postgres://h/d?passwd=secret&Token=secret": "postgres://h/d?Token=xxxxx&passwd=xxxxx",
		"postgres://h/d?sslmode=require?pwd=secret": "postgres://h/d?sslmode=xxxxx",
		"dynamodb://t?secretKey=secret":             "dynamodb://t?secretKey=xxxxx",
		"sqlite://b.db?retention=7d&key=secret":     "sqlite://b.db?key=xxxxx&retention=7d",
		"dynamodb://t?region=eu-central-1":          "dynamodb://t?region=eu-central-1",
		"postgres://u:secret@h:not a port/database": "postgres:…",
	} {
		if got := open.Name(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestCheckOpensNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "journal.db")
	for _, text := range []string{"sqlite://" + file, "postgres://u:secret@127.0.0.1:1/d?schema=x", "dynamodb://table?region=eu-central-1"} {
		if err := open.Check(text); err != nil {
			t.Errorf("%s: %v", open.Name(text), err)
		}
	}
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file: got %v, want none", err)
	}
}

func TestViewOpensFromJournalURL(t *testing.T) {
	db, err := open.View("postgres://u@127.0.0.1:1/d?sslmode=disable&auth=iam&schema=x") // connects when it is needed
	if err != nil {
		t.Fatal(err)
	}
	if err := db.PingContext(t.Context()); err == nil || !strings.Contains(err.Error(), "rdsiam") {
		t.Errorf("got %v, want the remedy of rdsiam", err)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}

	for text, remedy := range map[string]string{
		"sqlite://a.db": "sqlite.OpenView", "dynamodb://t": "dynamoview", "postgres:a@=": "postgres://", "postgres://u:1@secret@h/d": "%40",
	} {
		if _, err := open.View(text); !errors.Is(err, open.ErrURL) || !strings.Contains(err.Error(), remedy) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want ErrURL with %q", text, err, remedy)
		}
	}
}

// TestIAMIsAskedForByTheURL: without TLS the token is refused before anything is sent.
func TestIAMIsAskedForByTheURL(t *testing.T) {
	_, err := open.Open(t.Context(), "postgres://u@127.0.0.1:1/d?sslmode=disable&auth=iam&schema=x", open.Config{})
	if !errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "rdsiam") {
		t.Errorf("got %v, want the remedy of rdsiam", err)
	}
}

func TestWaitRetriesOnlyTemporaryErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		file := filepath.Join(t.TempDir(), "journal.db")
		if err := os.WriteFile(file, []byte("something else"), 0o600); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if s, err := open.Wait(ctx, "sqlite://"+file, open.Config{}); s != nil || !errors.Is(err, sqlite.ErrForeign) || time.Since(began) > 0 {
			t.Errorf("a file that is no journal: got %v %v after %v, want ErrForeign at once", s, err, time.Since(began))
		}
	})
}

func TestWaitTimeoutReportsCause(t *testing.T) {
	slowtest.Skip(t)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	s, err := open.Wait(ctx, "postgres://u:secret@127.0.0.1:1/d?sslmode=disable", open.Config{})
	if s != nil || !errors.Is(err, journal.ErrUnavailable) || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v %v, want ErrUnavailable without the password", s, err)
	}
}

func TestWaitOpensReleasedFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "journal.db")
	gate := flock.New(file + ".gate")
	if err := gate.Lock(); err != nil {
		t.Fatal(err)
	}

	opened := make(chan error, 1)
	go func() {
		s, err := open.Wait(t.Context(), "sqlite://"+file, open.Config{Create: true})
		if err == nil {
			err = s.Close()
		}
		opened <- err
	}()
	if err := gate.Unlock(); err != nil {
		t.Fatal(err)
	}
	if err := <-opened; err != nil {
		t.Error(err)
	}
}
