package once

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// Variable is the environment variable that sets Policy.Live in package app and in the test kits.
const Variable = "HOLDFAST_RETRIES"

// ParseLive reports whether a value of Variable selects live retries.
func ParseLive(value string) (bool, error) {
	switch strings.ToLower(strings.Trim(value, " \t\r\n\"'")) {
	case "live":
		return true, nil
	case "replay", "":
		return false, nil
	}
	return false, fmt.Errorf("%s must be replay or live; got %.100q", Variable, value)
}

// Policy holds the settings that all invocations of a node share.
type Policy struct {
	// Live sends more calls in every run: all queries, the calls of Steps and reminders, the commands with an unrelated
	// context, and the commands that a Job sends through the node. See [Invocation.IsLive].
	Live bool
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
