// Package buildtest builds the programs of this module for tests that run them as
// processes.
package buildtest

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

const module = "github.com/holdfast-go/holdfast"

// Program returns the path of a program, by its package from the module's root, such
// as cmd/demo-bank, built with flags such as -tags=release2. It is gone with the test.
func Program(tb testing.TB, pkg string, flags ...string) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), filepath.Base(pkg))
	// go run keeps in the build cache what it links, go build links each time.
	cmd := exec.CommandContext(tb.Context(), "go", slices.Concat([]string{"run", "-exec", "cp"}, flags, []string{module + "/" + pkg, path})...)
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return path
}
