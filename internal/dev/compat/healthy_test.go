//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestHealthyWorkSucceedsAsAtTheRelease runs the generated workloads and values of package healthy on
// this version and on the latest release. Every case that passes on the release must still pass.
func TestHealthyWorkSucceedsAsAtTheRelease(t *testing.T) {
	checkout := latest(t).checkout(t)
	for _, dir := range []string{"internal/dev/compat/healthy", "internal/dev/testutil/valuetest"} {
		there := filepath.Join(checkout, dir)
		if err := errors.Join(os.RemoveAll(there), os.CopyFS(there, os.DirFS(filepath.Join(root, dir)))); err != nil {
			t.Fatal(err)
		}
	}

	now, passed := runHealthy(t, root), map[string]int{}
	for name, before := range runHealthy(t, checkout) {
		if !before.passed {
			continue
		}
		test, _, _ := strings.Cut(name, "/")
		passed[test]++
		if !now[name].passed {
			t.Errorf("%s passes on the release, but not on this version:\n%s", name, now[name].output)
		}
	}

	t.Log("cases that pass on the release:", passed)
	if passed["TestGeneratedWorkloads"] < healthySeeds/2 || passed["TestGeneratedValues"] < healthySeeds {
		t.Error("too few cases pass on the release for a meaningful comparison")
	}
}

const healthySeeds = 60

type testResult struct {
	passed bool
	output string
}

// runHealthy runs the tests of package healthy in a checkout, and returns their results by name.
func runHealthy(t *testing.T, checkout string) map[string]testResult {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", "-count=1", "-timeout=25m", "./internal/dev/compat/healthy")
	cmd.Dir, cmd.Stderr = checkout, t.Output()
	cmd.Env = append(os.Environ(), fmt.Sprint("HOLDFAST_HEALTHY_SEEDS=", healthySeeds))
	out, err := cmd.Output() // failed cases are expected
	results := map[string]testResult{}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var event struct{ Action, Test, Output string }
		if err := dec.Decode(&event); err != nil {
			t.Fatal(err)
		}
		if r := results[event.Test]; event.Test != "" {
			results[event.Test] = testResult{r.passed || event.Action == "pass", r.output + event.Output}
		}
	}

	if len(results) == 0 {
		t.Fatalf("no test has run in %s: %v\n%s", checkout, err, out)
	}
	return results
}
