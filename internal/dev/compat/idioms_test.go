//go:build compat

package compat

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// needsLive matches the cells that check a condition with a plain query in a Step or reminder. Their retries now receive the
// earlier reply, so the changelog tells programs to use sharding.Live. TestExplicitIdioms covers that form.
var needsLive = regexp.MustCompile(`^(check-act-mark|store-external-result)/(step|reminder)/`)

// TestIdiomsAreRightAsAtTheRelease runs the table of package idioms on this version and on the latest release.
// Every cell that is right on the release must still be right.
func TestIdiomsAreRightAsAtTheRelease(t *testing.T) {
	checkout := latest(t).checkout(t)
	there := filepath.Join(checkout, "internal/dev/compat/idioms")
	if err := errors.Join(os.RemoveAll(there), os.CopyFS(there, os.DirFS("idioms"))); err != nil {
		t.Fatal(err)
	}

	before, now, right := runIdioms(t, checkout), runIdioms(t, root), 0
	for name, wrong := range before {
		if wrong != "" || needsLive.MatchString(name) {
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
}

// runIdioms runs the table in a checkout, and returns the error of each cell, or "" if it is right.
func runIdioms(t *testing.T, checkout string) (results map[string]string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "results.json")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-run=^TestWriteResults$", "./internal/dev/compat/idioms")
	cmd.Dir, cmd.Env = checkout, append(os.Environ(), "HOLDFAST_TEST_FULL=1", "HOLDFAST_IDIOM_RESULTS="+path)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s in %s: %v\n%s", cmd, checkout, err, out)
	}
	text, err := os.ReadFile(path)
	if err := errors.Join(err, json.Unmarshal(text, &results)); err != nil {
		t.Fatal(err)
	}
	return results
}
