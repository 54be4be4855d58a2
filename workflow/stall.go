package workflow

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A workflow stalls if one goroutine keeps its turn for too long, or if all wait for each other. It is then blocked.
// Time never changes the order of the turns.

// turnLimit is how long a goroutine can keep others waiting for their turn.
const turnLimit = time.Minute

// watchdog limits a turn. It is guarded by execution.mu.
type watchdog struct {
	// nextPlace is the place of the holder's next step.
	nextPlace string
	// held is set while there is a holder in a run that has not stopped.
	held bool
	// contended is set while other goroutines wait for that holder. since is when they started to.
	contended bool
	since     time.Time
	timer     *time.Timer
}

// turnWatcher is implemented by the store of package workflowtest. Its virtual time stops while a goroutine waits for a
// lock, so it has to watch the turns in real time.
type turnWatcher interface {
	TurnHeld(held bool)
}

// watch starts or stops the watchdog. It must be called whenever the holder or the waiting goroutines have changed.
func (o *order) watch() {
	held := o.holder != nil && !o.halted && o.x.steps.Err() == nil
	if kit := o.x.hosted.turnWatcher; kit != nil && held != o.held {
		kit.TurnHeld(held)
	}
	o.held = held

	contended := held && len(o.woken)+len(o.starts)+o.waiting > 0
	if contended == o.contended {
		return
	}
	o.contended, o.since = contended, time.Now()
	switch {
	case !contended:
		o.timer.Stop()
	case o.timer == nil:
		o.timer = time.AfterFunc(turnLimit, o.blockIfOverdue)
	default:
		o.timer.Reset(turnLimit)
	}
}

// blockIfOverdue blocks the workflow if the holder has exceeded turnLimit. The holder keeps its turn, so the
// goroutines of the run remain until it returns.
func (o *order) blockIfOverdue() {
	x := o.x
	x.mu.Lock()
	o.watch() // the run may have stopped
	place, overdue := o.nextPlace, o.contended && time.Since(o.since) >= turnLimit
	if overdue {
		o.halted = true
		o.watch()
	}
	x.mu.Unlock()
	if !overdue {
		return
	}

	defer close(x.abandoned)
	if x.replay == nil {
		x.hosted.log.Warn("branch of a workflow does not reach its next step",
			slog.String("entity_type", x.hosted.name), slog.String("entity_id", x.activation.ID), slog.String("stack", stackOf(x)))
	}
	x.blockStalled(place, fmt.Sprintf("the function has not reached this step for %v, and its other branches wait for it: "+
		"replace a wait for a channel or a lock with Run.Await, and move slow work into a Step", turnLimit))
}

// checkDeadlock blocks the workflow if all its goroutines wait for each other.
func (x *execution) checkDeadlock() {
	o := x.order
	if o == nil {
		return
	}
	x.mu.Lock()
	if x.waitingForBranches <= x.openBranches || o.halted || x.steps.Err() != nil {
		x.mu.Unlock()
		return
	}
	o.halted = true

	// The place must be the same in every run. Prefer one in Await, where the mistake is most likely.
	place := ""
	if len(o.conditions) > 0 {
		place = o.conditions[0].turn.w.place()
	} else {
		for w := range x.parked {
			place = max(place, w.place())
		}
	}
	x.mu.Unlock()
	x.blockStalled(place, deadlockText)
}

const deadlockText = "all branches wait in Await or Get, so none can reach this step: " +
	"make each branch update the variables that others wait for, even if it fails"

// blockStalled blocks a workflow that has stalled before the step at place. It does not return.
func (x *execution) blockStalled(place, text string) {
	b := &history.Block{Place: place, Code: true, Text: "step " + place + ": " + text}
	x.stall.Store(&b.Text)
	x.block(b)
}

// checkStall fails a test that waits for a stalled workflow, because that wait would never end. Outside of tests, it
// returns nil.
func (r *runner) checkStall() error {
	check := r.hosted.invocations.Check
	if check == nil || r.stall == nil || r.x != nil {
		return nil
	}
	err := &invariant.StallError{Type: r.hosted.name, ID: r.activation.ID, Reason: *r.stall}
	check(err)
	return &sharding.Error{Code: sharding.Unreadable, Type: err.Type, ID: err.ID, Err: err}
}
