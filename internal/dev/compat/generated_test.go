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

// byInstant lists documented losses whose number depends on the exact instant of each move. One more round trip changes it
// for a single program, so only their totals are compared.
var byInstant = []string{"failed-ask/deferred", "lost-timer/timers-stay"}

// No program of package generated is reproducibly worse on this version than on the latest release.
func TestGeneratedProgramsRunAsAtTheRelease(t *testing.T) {
	before, now := latest(t).buildGenerator(t), buildGenerator(t, root)
	var unaffectedBefore, unaffectedNow int
	totalBefore, totalNow := map[string]int{}, map[string]int{}
	for seed := 1; seed <= generatedPrograms; seed++ {
		was, is := before.run(t, seed), now.run(t, seed)
		for _, kind := range byInstant {
			totalBefore[kind] += was.Differences[kind]
			totalNow[kind] += is.Differences[kind]
		}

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

	for _, kind := range byInstant {
		if totalNow[kind] > totalBefore[kind]*5/4 {
			t.Errorf("%s: got %d in all programs, want at most a quarter more than the release's %d", kind, totalNow[kind], totalBefore[kind])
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
		maps.DeleteFunc(least, func(kind string, n int) bool { return n <= most[kind] || slices.Contains(byInstant, kind) })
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
