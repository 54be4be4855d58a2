// Package mutant injects bugs into Holdfast to verify that tests detect them. It passes modified copies
// of the files to the compiler and leaves the sources unchanged.
package mutant

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Patch is a source file, a text that it has exactly once, and the text to put there.
type Patch [3]string

// Sources returns the changed text of each file. Patches of one file build on each other. root
// is the directory of the module.
func Sources(root string, patches []Patch) (map[string]string, error) {
	changed := map[string]string{}
	for _, p := range patches {
		file, old, text := p[0], p[1], p[2]
		src, ok := changed[file]
		if !ok {
			read, err := os.ReadFile(filepath.Join(root, file))
			if err != nil {
				return nil, err
			}
			src = string(read)
		}
		if n := strings.Count(src, old); n != 1 {
			return nil, fmt.Errorf("%s has %q %d times, want once", file, old, n)
		}
		changed[file] = strings.Replace(src, old, text, 1)
	}
	return changed, nil
}

// Run builds the test of a package with the patches, runs it, and returns what it printed. The
// test may end in any way, because it has a bug.
func Run(t *testing.T, root, pkg string, patches []Patch, args ...string) string {
	t.Helper()
	root, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	sources, err := Sources(root, patches)
	if err != nil {
		t.Fatal(err)
	}

	// The patched files go into a build overlay, so that the checkout stays unchanged.
	replace := map[string]string{}
	for file, text := range sources {
		to := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		replace[filepath.Join(root, file)] = to
	}

	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	file, test := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mutant.test")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}

	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", file, "-o", test, pkg)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}

	run := exec.CommandContext(t.Context(), test, args...)
	run.Dir = dir
	out, _ := run.CombinedOutput()
	return string(out)
}
