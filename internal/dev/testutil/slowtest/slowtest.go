// Package slowtest marks the tests that go test -short or the default tier omits.
package slowtest

import (
	"iter"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"
)

// Skip skips the test in short mode. Call it if the test builds a program or takes more than
// about 0.2 s.
func Skip(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}

// Full reports whether HOLDFAST_TEST_FULL is set, which selects all cases instead of a sample. The CI step tables sets
// it for each package that calls Full, Long, Every or Size.
func Full() bool {
	full, _ := strconv.ParseBool(os.Getenv("HOLDFAST_TEST_FULL")) // unset means false
	return full
}

// Long skips the test unless all cases are selected. A similar test must remain in the default tier.
func Long(t *testing.T) {
	t.Helper()
	if !Full() {
		t.Skip("not in the default sample; set HOLDFAST_TEST_FULL=1")
	}
}

// Sample selects the subtests of a table for the default tier.
type Sample struct{ every, seen int }

// Every returns a sample of the first subtest and every nth after it. For nested loops, n should have no common factor
// with the length of the inner ones.
func Every(n int) *Sample { return &Sample{every: n} }

// Select calls Long unless the subtest is in the sample. It must be called before t.Parallel. A subtest that -run selects
// alone is always in the sample.
func (s *Sample) Select(t *testing.T) {
	t.Helper()
	s.seen++
	if (s.seen-1)%s.every != 0 {
		Long(t)
	}
}

// Sorted returns the rows of a table in the order of their names. A [Sample] of a map needs it to select the same
// subtests in each run.
func Sorted[V any](table map[string]V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, name := range slices.Sorted(maps.Keys(table)) {
			if !yield(name, table[name]) {
				return
			}
		}
	}
}

// Size returns the number of seeds or rounds: full if all cases are selected, and otherwise sample.
func Size(sample, full int) int {
	if Full() {
		return full
	}
	return sample
}
