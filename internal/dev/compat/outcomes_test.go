//go:build compat

package compat

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestWorkflowOutcomesAsAtTheRelease runs generated workflows without faults on the latest release and on this
// version. Their results, their effects and the times of their cancellations must be equal.
// Each version must also replay the histories of the other.
func TestWorkflowOutcomesAsAtTheRelease(t *testing.T) {
	r := latest(t)
	earlier, current := buildWorkflows(t, r.checkout(t)), buildWorkflows(t, root)
	was, is := earlier.report(t), current.report(t)
	current.replay(t, was)
	earlier.replay(t, is)
	before, now := was.Outcomes, is.Outcomes
	if len(now) == 0 {
		t.Fatal("this version has reported no outcomes")
	}

	for _, id := range slices.Sorted(maps.Keys(now)) {
		switch {
		case strings.Contains(now[id], "unfinished"):
			t.Errorf("%s has not finished on this version: %s", id, now[id])
		case before[id] != now[id]:
			t.Errorf("%s has another outcome than on %s:\n got %s\nwant %s", id, r, now[id], before[id])
		}
	}
}

// workflowTests is a test binary with the generated workflows of package workflow.
type workflowTests string

// workflowReport has the outcomes of statements by "seed/workflow.position", and the histories of their workflows.
type workflowReport struct {
	Outcomes  map[string]string
	Histories []string
}

// buildWorkflows compiles the generated workflows with the library in a checkout.
func buildWorkflows(t *testing.T, checkout string) workflowTests {
	t.Helper()
	const program = "workflow/simulation_waits_program_test.go"
	if checkout != root {
		source, err := os.ReadFile(filepath.Join(root, program))
		if err := errors.Join(err, os.WriteFile(filepath.Join(checkout, program), source, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	binary := filepath.Join(t.TempDir(), "workflows.test")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-c", "-o", binary, "./"+program)
	cmd.Dir = checkout
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s in %s: %v\n%s", cmd, checkout, err, out)
	}
	return workflowTests(binary)
}

func (w workflowTests) run(t *testing.T, test, report string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), string(w), "-test.run=^"+test+"$")
	cmd.Env = append(os.Environ(), "HOLDFAST_WAIT_REPORT="+report)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", cmd, err, out)
	}
}

func (w workflowTests) report(t *testing.T) (r workflowReport) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.json")
	w.run(t, "TestWaitOutcomes", path)
	text, err := os.ReadFile(path)
	if err := errors.Join(err, json.Unmarshal(text, &r)); err != nil {
		t.Fatal(err)
	}
	return r
}

func (w workflowTests) replay(t *testing.T, r workflowReport) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.json")
	text, err := json.Marshal(r)
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	w.run(t, "TestWaitHistories", path)
}
