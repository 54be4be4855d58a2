//go:build aws

package ecs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The warning precedes all other output, and does not change the deployment.
func TestUpdateOfScaledService(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "aws"), []byte(restoredAccount), 0o700); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct{ tasks, args, want string }{
		{"12", "Image=bank:2", "^warning: .* 12 tasks.* reset it to 3.*first run .* DesiredCount=12.*deployed Image=bank:2 Table=bank"},
		{"12", "Image=bank:2 --dry-run", "^warning: .* 12 tasks"},
		{"0", "Image=bank:2", "^warning: .* 0 tasks.*deployed Image=bank:2 Table=bank"},
		{"12", "DesiredCount=5", "^account .*deployed DesiredCount=5"},
		{"3", "Image=bank:2", "^account "},
	} {
		cmd := exec.CommandContext(t.Context(), "./up", strings.Fields("bank "+c.args)...)
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "STATE=Table bank DesiredCount 3 ScaledTo "+c.tasks)
		if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile("(?s)"+c.want).Match(out) {
			t.Errorf("%s with %s tasks: got %v, want %q:\n%s", c.args, c.tasks, err, c.want, out)
		}
	}
}
