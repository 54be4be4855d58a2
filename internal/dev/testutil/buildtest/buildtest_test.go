package buildtest

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestBuiltProgramRuns(t *testing.T) {
	slowtest.Skip(t)
	out, err := exec.CommandContext(t.Context(), Program(t, "cmd/holdfast"), "--help").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "Usage: holdfast") {
		t.Errorf("got %v and %s, want how it is used", err, out)
	}
}
