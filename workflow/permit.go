package workflow

import (
	"log/slog"
	"sync"
	"time"
)

// permit is a slot of the semaphore that limits how many functions of a type compute concurrently on a
// node. A function releases it while it waits. Otherwise workflows that wait for others could hold all
// permits and deadlock.
type permit struct {
	mu    sync.Mutex
	held  bool
	watch *time.Timer
	// since is when the function last started or resumed with the permit.
	since time.Time
}

// idleAfter is how long the function's own code may compute between two steps before it loses its permit.
const idleAfter = 10 * time.Second

// acquirePermit waits for a permit to run the function's code.
func (w *Run) acquirePermit() {
	if !w.reacquirePermit() {
		unwind()
	}
}

// takePermit waits for a permit, unless the goroutine has one. It returns false if no more steps may start.
func (w *Run) takePermit() bool {
	if w.renewPermit() {
		return true
	}
	select {
	case w.x.hosted.permits <- struct{}{}:
	default:
		select {
		case w.x.hosted.permits <- struct{}{}:
		case <-w.x.steps.Done():
			return false
		}
	}
	w.markPermitHeld()
	return true
}

// markPermitHeld records that the goroutine has a permit.
func (w *Run) markPermitHeld() {
	t := &w.permit
	t.mu.Lock()
	defer t.mu.Unlock()
	t.held, t.since = true, time.Now()
	if t.watch == nil {
		t.watch = time.AfterFunc(idleAfter, w.releaseOverdue)
	} else {
		t.watch.Reset(idleAfter)
	}
}

// renewPermit restarts the time limit of the goroutine's permit, and reports whether it has one.
func (w *Run) renewPermit() bool {
	t := &w.permit
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held {
		t.since = time.Now()
		t.watch.Reset(idleAfter)
	}
	return t.held
}

// releasePermit releases the permit, and reports whether it was still held.
func (w *Run) releasePermit() bool {
	t := &w.permit
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watch != nil {
		t.watch.Stop()
	}
	if !t.held {
		return false
	}
	t.held = false
	<-w.x.hosted.permits
	return true
}

// releaseOverdue releases the permit of code that does not reach its next step, or of a Step that probably
// waits for something.
func (w *Run) releaseOverdue() {
	if w.inside.Load() != nil {
		if w.x.hosted.attempts.Load() <= maxAttempts {
			w.releasePermit()
		}
		return
	}

	// The short timer of a Step can fire just after that Step has returned, so check the elapsed time.
	w.permit.mu.Lock()
	slow := time.Since(w.permit.since) >= idleAfter
	w.permit.mu.Unlock()
	if w.releasePermit() && slow {
		w.x.hosted.log.Warn("function of a workflow takes long to reach its next step",
			slog.String("entity_type", w.x.hosted.name), slog.String("entity_id", w.x.activation.ID), slog.Duration("for", idleAfter))
	}
}

// slowAfter is how long the code of a Step keeps a permit. After that it probably waits for something slow,
// and others get the permit.
const slowAfter = 250 * time.Millisecond

// runAttempt runs f, an attempt of a Step. With Settings.AtOnce it keeps its permit, because the program may
// use that to limit the load of another service.
func (w *Run) runAttempt(f func()) {
	b := w.x.hosted
	w.takePermit() // it is lost if storing the start of the Step has taken long
	b.attempts.Add(1)
	defer b.attempts.Add(-1)
	w.permit.watch.Stop()
	if b.settings.AtOnce == 0 {
		w.permit.watch.Reset(slowAfter)
	}
	f()
}

// reacquirePermit is like acquirePermit, but returns false if no more steps may start. A replay needs no permit until
// it has reached the attempts on earlier owners, because those nodes may be shutting down and cannot wait.
func (w *Run) reacquirePermit() bool {
	return w.replays || w.x.unmetRemote.Load() > 0 || w.takePermit()
}
