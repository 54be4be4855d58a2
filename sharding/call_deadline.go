package sharding

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// callerWait is a caller's time limit: its context, or deadline if the context has
// none.
type callerWait struct {
	ctx      context.Context //nolint:containedctx // while the call lasts
	deadline time.Time
}

// err returns the reason why the caller has stopped waiting, or nil if it is still waiting.
func (w callerWait) err() error {
	if err := w.ctx.Err(); err != nil || w.deadline.IsZero() || time.Now().Before(w.deadline) {
		return err
	}
	return context.DeadlineExceeded
}

// cause is like err, but returns the context's cause if it has one.
func (w callerWait) cause() error { return cmp.Or(context.Cause(w.ctx), w.err()) }

// await waits for done, and returns false if ctx is done first. failOverdue completes
// calls that have passed a shared deadline.
func (w callerWait) await(done <-chan struct{}) bool {
	over := w.ctx.Done()
	if over == nil {
		<-done
		return true
	}
	select {
	case <-done:
		return true
	case <-over:
		return false
	}
}

// sleep waits for d. It returns false if the caller has stopped waiting.
func (w callerWait) sleep(d time.Duration) bool {
	if !w.deadline.IsZero() {
		d = min(d, time.Until(w.deadline))
	}
	return wait.Sleep(w.ctx, d) && w.err() == nil
}

// sharedDeadlines provides the deadlines for calls whose context has none. Calls that start at about the same
// time share a deadline and its timer, because a timer for each would add a tenth to the cost of a call.
type sharedDeadlines struct {
	// step is the time between two deadlines.
	step   time.Duration
	latest atomic.Pointer[sharedDeadline]
	// lastSweep is the start time of the last run of failOverdue.
	lastSweep atomic.Pointer[time.Time]
}

// mayHaveMissed reports whether failOverdue may have missed a call with this deadline, because the call was
// submitted after it had begun.
func (b *sharedDeadlines) mayHaveMissed(deadline time.Time) bool {
	ended := b.lastSweep.Load()
	return ended != nil && !deadline.IsZero() && !ended.Before(deadline)
}

// sharedDeadline is a deadline as a time and as the duration since Regions.began. Comparing durations needs
// only the monotonic clock, which is twice as fast to read.
type sharedDeadline struct {
	at    time.Time
	since time.Duration
}

const (
	// deadlineStep is the minimum time between two deadlines. The step grows with the number of shards,
	// because failOverdue visits every shard.
	deadlineStep         = 100 * time.Millisecond
	deadlineStepPerShard = 10 * time.Microsecond
)

// sharedDeadline returns a time that is DefaultTimeout from now, or slightly later. A timer fails the calls
// that are still in flight at that time.
func (r *Regions) sharedDeadline() time.Time {
	b, now := &r.deadlines, time.Since(r.began)
	have := b.latest.Load()
	if have != nil && have.since-now >= DefaultTimeout {
		return have.at
	}

	// The extra step lets the calls that start during that time share the new deadline.
	d := DefaultTimeout + b.step
	next := &sharedDeadline{at: time.Now().Add(d), since: now + d}
	if !b.latest.CompareAndSwap(have, next) {
		return b.latest.Load().at // as new as this one
	}
	time.AfterFunc(d, r.failOverdue)
	return next.at
}

// failOverdue fails the calls whose shared deadline has passed.
func (r *Regions) failOverdue() {
	now := time.Now()
	r.deadlines.lastSweep.Store(&now)
	for _, region := range r.byType {
		for s := range region.allocatedSlots() {
			s.mu.Lock()
			s.failOverdue(&s.inFlight, now)
			s.failOverdue(&s.buf, now)
			if s.unsupported != nil {
				s.failOverdue(&s.unsupported.calls, now)
			}
			s.unlock()
		}
	}
}

func (s *slot) failOverdue(l *callList, now time.Time) {
	for c := l.head; c != nil; {
		next := c.next
		if c.sharesDeadline && !c.callerLeft && !now.Before(c.deadline) {
			err, _ := s.abandonCall(c, context.DeadlineExceeded)
			// An entity or a lane may still use the call, so it does not return to the pool.
			c.result, c.noReuse = result{err: err}, true
			c.done <- struct{}{}
		}
		c = next
	}
}
