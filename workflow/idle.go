package workflow

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/watch"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// An attempt of a Step that appears to have only waited in Method.Watch is idle. Such a Step may wait for days:
//
//   - Its stored record does not count a crash of this node.
//   - Unless the program has limited the Step, the default timeout starts another attempt and is not a failure.
//
// A Step with GiveUpAfter is never idle, because each of its attempts counts.

const (
	// maxIdleWork is the longest time for which an idle attempt may run its own code without a break. Commands
	// to durable entities do not count, because another attempt would not repeat them.
	maxIdleWork = 50 * time.Millisecond
	// excuseAfter is how long an attempt waits before it stores that it is idle. It also limits the wait for the write
	// that revokes this.
	excuseAfter = time.Second
	// maxFailing is how long the watched query may have been failing at a timeout, for example during a failover.
	maxFailing = time.Minute
)

// idleness tracks the calls of Watch in an attempt. It is guarded by attempt.mu.
type idleness struct {
	watching watch.State
	// left is when the function's own code last started to run, and sending was Invocation.Sending at that time.
	left    time.Time
	sending time.Duration
	// failing is when the latest series of failed queries started.
	failing time.Time
	// worked is set once that code has run for longer than maxIdleWork.
	worked bool
	// timedOut is set if the attempt's timeout has interrupted its latest Watch.
	timedOut bool
	// excuse and revoke call reviewExcuse. excuse is nil unless it is running.
	excuse, revoke *time.Timer
}

// monitor implements watch.Monitor. A Watch on another goroutine is ignored, because the function may be working.
func (a *attempt) monitor(ctx context.Context) func(watch.State) {
	var pcs [128]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs[:])])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if strings.HasSuffix(f.Function, "/workflow.(*attempt).call") {
			return func(s watch.State) { a.noteWatch(ctx, s) }
		}
	}
	return nil
}

// hasWorked reports whether the attempt has done more than wait. a.mu must be held.
func (a *attempt) hasWorked() bool {
	if a.watching < watch.Waiting && time.Since(a.left)-(a.invocation.Sending()-a.sending) > maxIdleWork {
		return true
	}
	return a.worked || a.latest != a.resume
}

// isIdle reports whether the attempt is in a Watch, and has only waited so far.
func (a *attempt) isIdle() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.watching >= watch.Yielding && !a.hasWorked()
}

// noteWatch is called on the function's goroutine with each state of a Watch that has the context ctx.
func (a *attempt) noteWatch(ctx context.Context, next watch.State) {
	_, expired := errors.AsType[attemptTimeoutError](context.Cause(ctx))
	a.mu.Lock()
	was := a.watching
	a.worked = a.hasWorked()
	if next == watch.Failing && was != watch.Failing {
		a.failing = time.Now()
	}

	waits := was == watch.Waiting || (was == watch.Failing && time.Since(a.failing) < maxFailing)
	a.watching, a.timedOut = next, expired && waits
	enters := was < watch.Waiting && next >= watch.Waiting
	if enters && !a.worked && a.excuse == nil {
		a.excuse = time.AfterFunc(excuseAfter, func() {
			a.mu.Lock()
			a.excuse = nil
			a.mu.Unlock()
			a.reviewExcuse()
		})
	}

	if was >= watch.Waiting && next < watch.Waiting {
		a.left, a.sending = time.Now(), a.invocation.Sending()
		a.revokeSoon()
	}
	a.mu.Unlock()
	if next == watch.Finished && !expired && a.ctx.Err() == nil {
		a.revokeExcuse()
	}
}

// revokeSoon revokes the excuse unless the function returns to a Watch soon. a.mu must be held.
func (a *attempt) revokeSoon() {
	if a.revoke == nil {
		a.revoke = time.AfterFunc(2*maxIdleWork, a.reviewExcuse)
	} else {
		a.revoke.Reset(2 * maxIdleWork)
	}
}

// revokeExcuse stores that crashes count again, before the code that follows a Watch can cause one.
func (a *attempt) revokeExcuse() {
	if !a.updateExcuse() {
		return
	}
	stored := make(chan struct{})
	go func() {
		defer close(stored)
		a.x.tryWrite(report{})
	}()
	select {
	case <-stored:
	case <-time.After(excuseAfter): // an outage must not stop the function
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.left = time.Now() // the write was not the function's work
}

// reviewExcuse stores whether a crash counts.
func (a *attempt) reviewExcuse() {
	if a.updateExcuse() {
		a.x.tryWrite(report{})
	}
}

// updateExcuse adds a record to the next write if the attempt has become idle or has stopped being idle.
func (a *attempt) updateExcuse() (added bool) {
	x, d := a.x, a.step
	x.mu.Lock()
	defer x.mu.Unlock()
	idle := a.isIdle()
	if d.attempt != a || a.isHandedOver() || x.mailbox.Err() != nil || idle == d.excused {
		return false
	}
	if idle { // as if this node had not started the step
		a.enqueueOpenRecord(max(d.open-1, 1), history.Tries{Queued: d.open == 1})
	} else {
		a.enqueueOpenRecord(d.open, history.Tries{})
	}
	d.excused = idle
	return true
}

// waitedOut reports whether a finished attempt has waited until a timeout that is not a failure, and whether it was
// idle. A busy machine can make one attempt appear to have worked, so only the second in a row fails.
func (a *attempt) waitedOut() (ok, idle bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.unlimited && a.timedOut && (!a.worked || !a.followsWork), !a.worked
}
