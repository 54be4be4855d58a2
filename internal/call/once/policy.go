package once

import (
	"sync"
	"sync/atomic"
)

// Policy holds the settings that all invocations of a node share.
type Policy struct {
	// Strict is set in tests that force a retry of every function. It is called for each ambiguous call.
	Strict func(problem error)
	// StrictWaits is set in tests that suspend a workflow at each wait. It is called if that changes the workflow's
	// behavior. A test kit may set it while the node runs.
	StrictWaits atomic.Pointer[func(problem error)]

	// warned holds the warnings that have been logged, and warnings counts them.
	warned   sync.Map
	warnings atomic.Int32
	replays  replayCounts
}
