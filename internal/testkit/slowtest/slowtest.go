// Package slowtest marks the tests that go test -short leaves out.
package slowtest

import "testing"

// Skip skips the test in short mode. Call it if the test builds a program or takes more than
// about 0.2 s.
func Skip(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
