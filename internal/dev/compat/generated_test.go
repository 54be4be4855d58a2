//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

const (
	generatedPackage  = "internal/dev/compat/generated"
	generatedPrograms = 300
	// confirmations is the number of further runs in which a program must be worse.
	confirmations = 8
)

// No program of package generated is reproducibly worse on this version than on the latest release.
func TestGeneratedProgramsRunAsAtTheRelease(t *testing.T) {
	before, now := latest(t).buildGenerator(t), buildGenerator(t, root)
	var unaffectedBefore, unaffectedNow int
	for seed := 1; seed <= generatedPrograms; seed++ {
		was, is := before.run(t, seed), now.run(t, seed)
		if len(was.Differences) == 0 {
			unaffectedBefore++
		}
		if len(is.Differences) == 0 {
			unaffectedNow++
		}
		if worse := findRegressions(t, before, now, was, is); len(worse) > 0 {
			t.Errorf("seed %d (%s) is worse than on the release: %v", seed, is.Program, worse)
		}
	}

	t.Logf("of %d programs, %d are unaffected on the release and %d on this version", generatedPrograms, unaffectedBefore, unaffectedNow)
	if unaffectedBefore < generatedPrograms/3 {
		t.Error("too few programs are unaffected on the release for a meaningful comparison")
	}
}

// A programOutcome counts the differences between one run of a generated program and a perfect run, by kind.
type programOutcome struct {
	Seed        int
	Program     string
	Differences map[string]int
}

// findRegressions returns the kinds of difference that are more frequent in every run of a program on the newer
// version than in any run on the older one. was and is are the outcomes of the first runs. The runs of one seed differ,
// because it does not determine which shards move.
func findRegressions(t *testing.T, before, now generator, was, is programOutcome) []string {
	t.Helper()
	most, least := maps.Clone(was.Differences), maps.Clone(is.Differences)
	for run := 0; ; run++ {
		maps.DeleteFunc(least, func(kind string, n int) bool { return n <= most[kind] })
		if len(least) == 0 || run == confirmations {
			return slices.Sorted(maps.Keys(least))
		}

		was, is = before.run(t, is.Seed), now.run(t, is.Seed)
		for kind := range least {
			most[kind] = max(most[kind], was.Differences[kind])
			least[kind] = min(least[kind], is.Differences[kind])
		}
	}
}

// A generator is the path of the compiled tests of package generated.
type generator string

// buildGenerator compiles this version's programs against the release.
func (r release) buildGenerator(t *testing.T) generator {
	t.Helper()
	checkout := r.checkout(t)
	there := filepath.Join(checkout, generatedPackage)
	if err := errors.Join(os.RemoveAll(there), os.CopyFS(there, os.DirFS(filepath.Join(root, generatedPackage)))); err != nil {
		t.Fatal(err)
	}
	return buildGenerator(t, checkout)
}

func buildGenerator(t *testing.T, checkout string) generator {
	t.Helper()
	path := filepath.Join(t.TempDir(), "generated.test")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags=system", "-o", path, "./"+generatedPackage)
	cmd.Dir = checkout
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s in %s: %v\n%s", cmd, checkout, err, out)
	}
	return generator(path)
}

// run runs one program. It has few shards, so that its entities often share one.
func (g generator) run(t *testing.T, seed int) (o programOutcome) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), string(g), "-test.cpu=1", "-test.run=^TestPlannedChanges$",
		"-report", "-shards=0", fmt.Sprint("-seeds=", seed))
	out, err := cmd.CombinedOutput() // a failed run is reported as a difference
	for line := range bytes.Lines(out) {
		if json.Unmarshal(line, &o) == nil {
			return o
		}
	}

	t.Fatalf("%s has reported no outcome: %v\n%s", cmd, err, out)
	return o
}
