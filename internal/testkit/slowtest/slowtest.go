// Package slowtest marks the tests that go test -short or the default tier omits.
package slowtest

import (
	"os"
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
// it for each package that calls Full, Long, Sample or Size.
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

// Sample calls Long unless the case belongs to the sample of its table.
func Sample(t *testing.T, belongs bool) {
	t.Helper()
	if !belongs {
		Long(t)
	}
}

// Size returns the number of seeds or rounds: full if all cases are selected, and otherwise sample.
func Size(sample, full int) int {
	if Full() {
		return full
	}
	return sample
}
