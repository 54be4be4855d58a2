//go:build compat

package compat

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestIdiomsAreRightAsAtTheRelease runs the table of package idioms on this version and on earlier releases.
// Every cell that is right in release 6 must be right by default, and every cell that is right in release 5 must
// be right with live retries.
func TestIdiomsAreRightAsAtTheRelease(t *testing.T) {
	for _, tt := range []struct {
		release release
		retries string
		without []string
	}{
		{"release5", "live", []string{"release6_test.go", "release7_test.go", "release8_test.go"}},
		{"release6", "replay", []string{"release7_test.go", "release8_test.go"}},
		{"release7", "replay", []string{"release8_test.go"}},
		{"release8", "replay", nil},
		{"release9", "replay", nil},
		{"release10", "replay", nil},
		{"release11", "replay", nil},
		{"release12", "replay", nil},
		{"release13", "replay", nil},
	} {
		t.Run(string(tt.release), func(t *testing.T) {
			checkout := tt.release.checkout(t)
			there := filepath.Join(checkout, "internal/compat/idioms")
			err := errors.Join(os.RemoveAll(there), os.CopyFS(there, os.DirFS("idioms"))) // release 7 has its own copy
			for _, name := range tt.without {
				err = errors.Join(err, os.Remove(filepath.Join(there, name)))
			}
			if err != nil {
				t.Fatal(err)
			}

			before, now, right := runIdioms(t, checkout, ""), runIdioms(t, root, tt.retries), 0
			for name, wrong := range before {
				if wrong != "" {
					continue
				}
				right++
				if got, ran := now[name]; got != "" || !ran {
					t.Errorf("%s is right on the release, but not on this version (ran: %v): %s", name, ran, got)
				}
			}

			t.Logf("%d of %d cells are right on the release", right, len(before))
			if right < 200 {
				t.Error("too few cells are right for a meaningful comparison")
			}
		})
	}
}

// runIdioms runs the table in a checkout, and returns the error of each cell, or "" if it is right.
func runIdioms(t *testing.T, checkout, retries string) (results map[string]string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "results.json")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-run=^TestWriteResults$", "./internal/compat/idioms")
	cmd.Dir, cmd.Env = checkout, append(os.Environ(), "HOLDFAST_TEST_FULL=1", "HOLDFAST_IDIOM_RESULTS="+path, "HOLDFAST_RETRIES="+retries)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s in %s: %v\n%s", cmd, checkout, err, out)
	}
	text, err := os.ReadFile(path)
	if err := errors.Join(err, json.Unmarshal(text, &results)); err != nil {
		t.Fatal(err)
	}
	return results
}
