// Package scheduled is the interface between schedules and the management port. It keeps package schedule, with
// its time zone database, out of programs that have no schedules.
package scheduled

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// TypePrefix precedes a schedule's name in the name of its daemon.
const TypePrefix = "schedule/"

// AheadPrefix starts the cause in the background failure of a schedule whose progress is in the future. The time
// of its next run follows.
const AheadPrefix = "its progress is ahead of the clock, so it does not run until "

// ErrRejected is wrapped by the error of an operation that is not allowed in the schedule's current state.
var ErrRejected = sharding.Reject("schedule-operation-rejected")

// Managed is a schedule that is bound to a node. Its methods work on any node.
type Managed interface {
	// Names returns the schedule's name, and its original name if it was renamed.
	Names() (name, formerly string)
	// Status reads the state of the schedule from the journal.
	Status(ctx context.Context) (Status, error)
	// Operate sends an operation to the node that runs the schedule. It returns false if the operation had
	// already taken effect.
	Operate(ctx context.Context, r sharding.Router, o Operation) (changed bool, err error)
}

// Operation skips or adds one run of a schedule.
type Operation struct {
	// Skip selects the run to skip by its Due time. Otherwise the function is called with Due.
	Skip   bool      `json:"skip,omitempty"`
	Due    time.Time `json:"due"`
	DryRun bool      `json:"dryRun,omitempty"`
	// AnyTime allows a run whose Due time is in the future or long ago. Only test clusters set it.
	AnyTime bool `json:"anyTime,omitempty"`
}

// Status is the state of a schedule.
type Status struct {
	Expression, Zone string
	// Next is the first occurrence that has not started. It is zero if there is none.
	Next time.Time
	// Current is the run in progress, and Last is the previous one. Either may be nil.
	Current, Last *Run
}

// Outcomes of a run.
const (
	Succeeded = "succeeded"
	Rejected  = "rejected"
	Skipped   = "skipped"
)

// Run is the work for one occurrence, or an additional call that an operator has requested. It is stored as JSON.
type Run struct {
	Due    time.Time `json:"due"`
	Manual bool      `json:"manual,omitempty"`
	// Cluster is the cluster name in the run's idempotency key. It is empty if the key has none.
	Cluster string `json:"cluster,omitempty"`
	// Failures is the number of failed calls, and Cause is the last error. Cause is cleared when the run finishes.
	Failures int    `json:"failures,omitempty"`
	Cause    string `json:"cause,omitempty"`
	// Finished and Outcome are set when the run finishes.
	Finished time.Time `json:"finished,omitzero"`
	Outcome  string    `json:"outcome,omitempty"`
}
