package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// A store and its copy remember the longest period, and only the command lowers it.
func TestJournalRetention(t *testing.T) {
	dir := t.TempDir()
	source, target := open.FileURL(filepath.Join(dir, "source.db")), open.FileURL(filepath.Join(dir, "target.db"))
	wantPeriod := func(store string, want time.Duration) {
		t.Helper()
		s, err := open.Open(t.Context(), store, open.Config{Create: true})
		mustSucceed(t, err)
		if got := s.(interface{ Retention() time.Duration }).Retention(); got != want { //nolint:errcheck // SQLite has the method
			t.Errorf("%s: got the period %v, want %v", store, got, want)
		}
		mustSucceed(t, s.Close())
	}
	wantOutput := func(wantCode int, want string, args ...string) {
		t.Helper()
		if code, out, errOut := play(append([]string{"journal"}, args...)...); code != wantCode || !strings.Contains(out+errOut, want) {
			t.Errorf("%v: got exit code %d and %q, want %d and %q", args, code, out+errOut, wantCode, want)
		}
	}

	wantPeriod(source+"?retention=30d", 720*time.Hour)
	wantPeriod(source+"?retention=2d", 720*time.Hour)
	wantOutput(0, "copied", "copy", source, target, "--force")
	wantPeriod(target, 720*time.Hour)

	wantOutput(2, "positive duration", "retention", target, "soon")
	wantOutput(0, "kept for 72h", "retention", target, "3d")
	wantOutput(0, "kept for 72h", "retention", target)
	wantPeriod(target, 72*time.Hour)
}
