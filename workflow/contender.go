package workflow

import "github.com/holdfast-go/holdfast/internal/wait"

// After a suspension, a crash or a wait for a permit, several waits of a run may have an outcome at the same time.
// First must choose the same branch as if the run had been watching, so these outcomes are recorded in this order:
//
//  1. results of other workflows by the time of their end, and conditions that hold
//  2. signals and timers by their time
//
// A result precedes even an earlier timer, because the other workflow can no longer be canceled.

// A contender is a wait whose outcome has to be ordered. It is guarded by execution.mu.
type contender struct {
	place string
	// asks is set if only a call shows whether the wait has an outcome. at is then the time of that outcome in Unix
	// milliseconds, or 0 while it is unknown.
	asks bool
	// at is the end of any other wait, and signal the name of the signal that it receives.
	at     int64
	signal string
	// wakeup asks the wait to check for its outcome. settled is closed when it has done so, and is nil without waiters.
	wakeup  wait.Signal
	settled chan struct{}
}

// addContender registers a contender. It returns the existing one if the step has already registered.
func (x *execution) addContender(c *contender) *contender {
	x.mu.Lock()
	defer x.mu.Unlock()
	if existing := x.contenders[c.place]; existing != nil {
		return existing
	}
	if x.contenders == nil {
		x.contenders = map[string]*contender{}
	}
	x.contenders[c.place], c.wakeup = c, wait.NewSignal()
	return c
}

// removeContender removes the contender at place, if there is one.
func (x *execution) removeContender(place string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.contenders[place].wakeWaiters()
	delete(x.contenders, place)
}

// wakeWaiters wakes the contenders that wait for c, which may be nil.
func (c *contender) wakeWaiters() {
	if c != nil && c.settled != nil {
		close(c.settled)
		c.settled = nil
	}
}

// readyAt returns the time of a contender's outcome, or false if it has none. x.mu must be held.
func (x *execution) readyAt(c *contender, now int64) (int64, bool) {
	if i, ok := x.nextSignal(c.signal); ok {
		return min(x.signals[i].At, c.at), true
	}
	return c.at, c.asks || c.at <= now
}

// predecessor returns the last of the contenders that must record their outcomes before c, or nil. x.mu must be held.
func (x *execution) predecessor(c *contender) (last *contender) {
	now := x.hosted.now().UnixMilli()
	own, ready := x.readyAt(c, now)
	if !ready {
		return nil
	}
	precedes := func(a *contender, aAt int64, b *contender, bAt int64) bool {
		return (a.asks && !b.asks) || (a.asks == b.asks && aAt < bAt)
	}
	var lastAt int64
	for _, other := range x.contenders {
		if at, ready := x.readyAt(other, now); ready && precedes(other, at, c, own) && (last == nil || precedes(last, lastAt, other, at)) {
			last, lastAt = other, at
		}
	}
	return last
}

// awaitPredecessor blocks until the predecessor of c has checked for its outcome. It returns false if there is none.
func (w *Run) awaitPredecessor(c *contender) bool {
	x := w.x
	x.mu.Lock()
	other := x.predecessor(c)
	if other == nil {
		x.mu.Unlock()
		return false
	}
	if other.settled == nil {
		other.settled = make(chan struct{})
	}

	settled := other.settled
	x.mu.Unlock()
	other.wakeup.Notify() // its timer may be late if the clock has jumped
	w.releasePermit()
	select {
	case <-settled:
	case <-x.steps.Done():
		unwind()
	}
	return true
}

// orderWait blocks until a timer or a signal may be recorded. The function first reacts to all earlier outcomes,
// because it may cancel this wait.
func (w *Run) orderWait(c *contender) {
	for w.awaitQuiet(); w.awaitPredecessor(c); {
		w.awaitQuiet()
	}
}

// orderResult blocks until the outcome that a resumed wait has found may be recorded. finishedAt returns the time of that
// outcome, and is called only if other such waits remain.
func (w *Run) orderResult(c *contender, finishedAt func() int64) {
	x := w.x
	if x.order == nil {
		return
	}
	w.awaitQuiet() // the other branches reach their waits
	x.mu.Lock()
	alone := true
	for _, other := range x.contenders {
		alone = other == c || !other.asks
		if !alone {
			break
		}
	}
	x.mu.Unlock()
	if alone {
		return
	}

	at := finishedAt()
	x.mu.Lock()
	c.at = at
	c.wakeWaiters()
	x.mu.Unlock()
	for w.awaitPredecessor(c) { // the condition waits
	}
}
