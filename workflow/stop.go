package workflow

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// stopper is the stopping sequence of a run. A graceful stop cancels its contexts in this order:
//
//	mailbox ──> steps ──> life ──> function
type stopper struct {
	// mailbox is canceled when the run can no longer write through the mailbox of its own entity.
	mailbox      context.Context //nolint:containedctx // a phase of the run
	closeMailbox context.CancelFunc
	// steps is canceled when no more steps may start.
	steps    context.Context //nolint:containedctx // as above
	endSteps context.CancelFunc
	// life is canceled when the run may no longer do anything. Its goroutines then exit.
	life    context.Context //nolint:containedctx // as above
	endLife context.CancelFunc
	// function is the parent of the function's context. It lasts until no handed-over attempt is left,
	// because a Step may use that context instead of its own.
	function    context.Context //nolint:containedctx // as above
	endFunction context.CancelFunc

	// working is the number of Steps in progress, and handed is how many of them have been handed
	// over. idle, if not nil, is closed when no Step is left. All three change under execution.mu.
	working int
	handed  atomic.Int64
	idle    chan struct{}
	// asleep is set if the run has stopped because it was idle.
	asleep atomic.Bool
	// wakeup is notified when a Step or a write has finished.
	wakeup wait.Signal
	// finalWrites passes writes to the entity while it stops, and entityGone is closed when it accepts
	// no more. Both are set before closeMailbox is called.
	finalWrites chan finalWrite
	entityGone  chan struct{}
}

func (s *stopper) init() {
	s.life, s.endLife = context.WithCancel(context.Background())
	s.function, s.endFunction = context.WithCancel(context.Background())
	s.mailbox, s.closeMailbox = context.WithCancel(s.life)
	s.steps, s.endSteps = context.WithCancel(s.life)
	s.wakeup = wait.NewSignal()
}

// end stops the run. Handed-over attempts continue.
func (s *stopper) end() {
	s.endLife()
	if s.handed.Load() == 0 {
		s.endFunction()
	}
}

// isStopped reports whether the run may no longer do anything.
func (s *stopper) isStopped() bool { return s.life.Err() != nil }

// isLeaving reports whether the run is being stopped gracefully.
func (s *stopper) isLeaving() bool { return s.steps.Err() != nil && !s.isStopped() }

// finalWrite is a write for the runner to store while the entity stops.
type finalWrite struct {
	report
	answer chan finalAnswer
}

type finalAnswer struct {
	written
	err error
}

// serveFinalWrites stores the writes of a leaving run until it has stopped, a write fails or ctx is done.
func (s *stopper) serveFinalWrites(ctx context.Context, store func(report) (written, error)) {
	defer close(s.entityGone)
	for {
		select {
		case d := <-s.finalWrites:
			answer, err := store(d.report)
			d.answer <- (finalAnswer{answer, err})
			if err != nil {
				return
			}
		case <-s.life.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// startLeaving starts a graceful stop. No new step starts, and the run stops when the results of the steps in
// progress are stored. If moving is set, attempts are handed over by the given time instead.
func (x *execution) startLeaving(moving bool, by time.Time) {
	x.finalWrites, x.entityGone = make(chan finalWrite), make(chan struct{})
	x.resetOwners()
	x.closeMailbox()
	go func() {
		if x.versions.passed.Load() {
			x.runUntilWait()
		}
		x.endSteps()
		if !moving {
			x.saveCheckpoints()
		}
		x.drain(moving, by)
	}()
}

// drain stores records until all Steps have finished or been handed over, and then stops the run.
func (x *execution) drain(moving bool, by time.Time) {
	for !x.isStopped() {
		var aged <-chan time.Time
		if moving {
			if again := x.handOver(by, ""); again > 0 {
				aged = time.After(again)
			}
		}

		x.tryWrite(report{}) // now, because there may be no time left after the steps
		x.mu.Lock()
		more := len(x.pending) > 0
		if !more && x.sending == nil && x.working == int(x.handed.Load()) {
			x.end()
		}
		x.mu.Unlock()
		if more {
			continue
		}

		select {
		case <-x.wakeup:
		case <-aged:
		case <-x.life.Done():
		}
	}
}

// maxRunOn limits runUntilWait, during which calls to the shard's entities wait.
const maxRunOn = time.Second

// runUntilWait lets a run continue until it returns or waits. After a rollback, the next owner may run an
// older program that could not resume the workflow.
func (x *execution) runUntilWait() {
	ctx, cancel := context.WithTimeout(x.life, maxRunOn)
	defer cancel()
	for waits := false; !waits && wait.Sleep(ctx, maxRunOn/100); {
		x.mu.Lock()
		waits = x.active == 0
		x.mu.Unlock()
	}
}

// resetOwners records that the steps in progress have not crashed this node. See maxOwners.
func (x *execution) resetOwners() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for place, d := range x.activeSteps {
		if d.open > 1 {
			x.addPending(history.Record{Place: place, At: x.hosted.now().UnixMilli(), Open: 1, Outcome: history.Outcome{Value: d.tries}})
		} else if d.unsaved {
			x.addPending(history.Record{Place: place, At: d.At, Open: 1, Outcome: history.Outcome{Value: d.tries}})
		}
	}
}
