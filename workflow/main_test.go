package workflow_test

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/invariant"
)

// TestMain enables the invariant checks, and runs the garbage collector less often, because the tests start
// many nodes.
func TestMain(m *testing.M) {
	invariant.Enable()
	debug.SetGCPercent(800)
	os.Exit(m.Run())
}
