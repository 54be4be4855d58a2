// Package goldentest supports the tests that pin stored IDs and digests. The names of these tests start with
// TestGolden, and the CI step toolchain also runs them with the newest supported version of Go.
package goldentest

import (
	"fmt"
	"testing"
)

// Text has characters that JSON or %q escape, characters of Unicode 16 and 17, and an unassigned code point.
const Text = "a\"<é\u2028\U0001f600\U0001fae9\u20c1\U0002ebf0\u0378"

// Check reports an error unless got is printed as want.
func Check[T any](t *testing.T, got T, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("got %+q, want %+q; stored data and other nodes depend on this value", text, want)
	}
}
