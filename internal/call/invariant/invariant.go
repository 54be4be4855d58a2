package invariant

import (
	"fmt"
	"runtime/debug"
)

var enabled bool //nolint:gochecknoglobals // set before any test starts

// Enable turns the checks on. It must be called before any other goroutine uses this package.
func Enable() { enabled = true }

// Enabled reports whether invariants are checked. Callers must skip all work for a check if it returns false.
func Enabled() bool { return enabled }

// Violated crashes the test binary because of a bug in the library. It panics on a new goroutine, because entities
// recover from panics. It does not return.
func Violated(format string, args ...any) {
	message := fmt.Sprintf("invariant violated: %s\n\n%s", fmt.Sprintf(format, args...), debug.Stack())
	go panic(message) //nolint:forbidigo // only in this module's tests
	select {}
}
