package workflow

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A step that waits for a child or a slot leaves its address there, and is woken when it should ask again.
// It also asks at growing intervals, because a wakeup can be lost.

const (
	wakeMethod = "wake"
	// wakeFor is how long a wakeup is repeated.
	wakeFor = 3 * time.Second
)

func (x *execution) addressOf(place string) history.Address {
	return history.Address{Type: x.hosted.name, ID: x.activation.ID, Place: place, Ticket: x.stepKey(place)[:ticketLen]}
}

// wakeState is the reply to a wakeup. Later values promise more.
type wakeState int

const (
	// wakeMissed means that the wakeup must be repeated.
	wakeMissed wakeState = iota
	// wakeRunning means that the step will ask again unless its node crashes.
	wakeRunning
	// wakeStored means that the step will ask again.
	wakeStored
	// wakeDone means that the step no longer waits.
	wakeDone
	// wakeUnsupported means that the step accepts no wakeups, and polls. It is never sent.
	wakeUnsupported
)

// pollAfter returns when a step asks again without a wakeup: after about half of the time that it has waited,
// but between a minute and longest.
func (w *Run) pollAfter(longest time.Duration) time.Duration {
	return wait.Jitter(max(min(w.x.hosted.now().Sub(w.Now())/2, longest), time.Minute), 0.25)
}

// methodFinder is a Router that can call a type by its name.
type methodFinder interface {
	MethodOf(entityType, name string) *sharding.MethodDef
}

var _ methodFinder = (*sharding.Regions)(nil)

// wakeMethodOf returns the method that wakes the step, or nil if the node of r does not know its workflow type.
func wakeMethodOf(a history.Address, r sharding.Router) *sharding.MethodDef {
	if node, ok := r.(methodFinder); ok {
		return node.MethodOf(a.Type, wakeMethod)
	}
	return nil
}

// sendWakeup sends wakeups until the reply is at least want, or wakeFor has passed. It returns the best reply.
func sendWakeup(ctx context.Context, a history.Address, r sharding.Router, want wakeState) (best wakeState) {
	m := wakeMethodOf(a, r)
	if m == nil {
		return wakeUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, wakeFor)
	defer cancel()
	for retry := (wait.Backoff{Min: 2 * flushAfter, Max: time.Second}); ; {
		reply, _ := r.RouteAsk(ctx, a.Type, a.ID, m, a) // an error counts as wakeMissed
		state, _ := reply.(wakeState)
		best = max(best, state)
		if best >= want || !wait.Sleep(ctx, retry.Next()) {
			return best
		}
	}
}

// handleWake handles a wakeup.
func (r *runner) handleWake(ctx context.Context, c *sharding.Call) (any, error) {
	a, _ := c.Request.(history.Address)
	h, err := r.state(ctx)
	if err != nil {
		return nil, err
	}

	// The wakeup is obsolete if the workflow cannot run, if the ticket is from an earlier round or an earlier workflow
	// with this ID, or if the step has finished.
	if step := h.Latest(a.Place); h.Begun == nil || h.End != nil || (h.Block != nil && r.x == nil) ||
		h.Begun.StepKey(a.Place)[:ticketLen] != a.Ticket || (step.Place != "" && step.Open == 0) {
		return wakeDone, nil
	}

	// Store the wakeup, because the workflow may have to wait for its turn to run.
	if r.x == nil && h.Suspended() != nil {
		q := report{Number: h.Writes + 1, Steps: []history.Record{{Place: history.WokenPlace, Name: history.ChangePrefix + "woken", At: r.hosted.now().UnixMilli()}}}
		if _, err := r.forwardToEntity(ctx, &sharding.Call{Method: r.hosted.defs[r.hosted.write.Name()], Request: q}); err != nil {
			return nil, err
		}
	}

	if err := r.syncExecution(ctx); err != nil {
		return nil, err
	}
	if r.x != nil {
		return r.x.wake(a.Place), nil
	}
	return wakeStored, nil
}

// wake interrupts the current or next suspendable wait of a step.
func (x *execution) wake(place string) wakeState {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.stopping != nil || x.steps.Err() != nil {
		return wakeMissed
	}
	if d := x.activeSteps[place]; d != nil {
		d.woken = true
		d.wakeup.Notify()
	}
	return wakeRunning
}
