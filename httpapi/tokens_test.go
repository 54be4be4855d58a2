package httpapi

import (
	"bytes"
	"crypto/sha256"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

func TestLineWithCommaIsOneToken(t *testing.T) {
	const line = "abcdefghijklmnop,qrstuvwxyz123456"
	var log strings.Builder
	got, err := parseTokens(slog.New(slog.NewTextHandler(&log, nil)), [][]byte{[]byte(line)})
	if err != nil || !slices.Equal(got, []hashed{sha256.Sum256([]byte(line))}) {
		t.Errorf("got %d tokens, %v; want the whole line", len(got), err)
	}
	if !strings.Contains(log.String(), "comma") || strings.Contains(log.String(), "abcdef") {
		t.Errorf("got the log %q, want a warning about the comma without the token", log.String())
	}
}

func FuzzTokens(f *testing.F) {
	for _, s := range []string{"", "# comment\ntoken-of-the-operators\n", "short", "token-of-the-operators\r\n", "token of the operators", "\x00token-of-the-operators"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		tokens, err := parseTokens(slog.New(slog.DiscardHandler), [][]byte{data})
		if err != nil {
			if tokens != nil {
				t.Errorf("%q: got %d tokens besides %v", data, len(tokens), err)
			}
			return
		}
		if n := bytes.Count(data, []byte("\n")) + 1; len(tokens) > n || len(tokens) > maxTokens {
			t.Errorf("%q: got %d tokens of %d lines", data, len(tokens), n)
		}
	})
}
