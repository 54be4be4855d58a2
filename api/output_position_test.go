package api

import (
	"strings"
	"testing"
)

// The ID that a client sends can reappear in an event, so it must not add lines to it.
func FuzzOutputPosition(f *testing.F) {
	for _, id := range []string{"", "0@", "3@1.0:TOKEN!", "1@a\nevent: end", "-1@a", "1@a!!"} {
		f.Add(id)
	}
	f.Fuzz(func(t *testing.T, id string) {
		at := parsePosition(id)
		if text := formatPosition(at); parsePosition(text) != at || at.Offset < 0 || strings.ContainsAny(text, "\r\n\x00") {
			t.Errorf("got %+v and %q for %q", at, text, id)
		}
	})
}
