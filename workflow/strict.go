package workflow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// With StrictWaits, a test kit suspends every workflow at each wait. This file reports the two things that a replay
// cannot restore: Go timers, and timeouts that no step has used yet. It relies on the kits' virtual time.

// strictReporter returns the function that fails a test with StrictWaits, or nil.
func (b *hostedType) strictReporter() func(problem error) {
	if report := b.policy.StrictWaits.Load(); report != nil {
		return *report
	}
	return nil
}

func (x *execution) failStrictly(place, problem string) {
	x.hosted.strictReporter()(fmt.Errorf("StrictWaits: workflow %s/%s, step %s: %s", x.hosted.name, x.activation.ID, place, problem))
}

// awaitGoTimers keeps a suspended run alive if it waits with a context that the function can cancel. All of its
// goroutines are blocked, so only something outside the history can cancel that context. It returns when one of
// these waits has finished in a later run.
func (x *execution) awaitGoTimers() {
	if x.hosted.strictReporter() == nil {
		return
	}
	kept, release := context.WithCancel(x.hosted.life)
	defer release()

	waits := map[string]context.Context{}
	x.mu.Lock()
	for w, p := range x.parked {
		if done := p.ctx.Done(); done != nil && done != x.function.Done() && done != x.steps.Done() {
			waits[w.place()] = p.ctx //nolint:fatcontext // not nested
		}
	}
	x.mu.Unlock()

	observes := false
	for place, ctx := range waits {
		if _, observed := x.hosted.observed.LoadOrStore(x.stepKey(place), release); observed {
			continue
		}
		observes = true
		defer x.hosted.observed.Delete(x.stepKey(place))
		defer context.AfterFunc(ctx, func() {
			if errors.Is(ctx.Err(), context.Canceled) && !x.isStopped() && kept.Err() == nil {
				x.failStrictly(place, "a Go timer or another goroutine has canceled the context of a wait, which a replay cannot repeat; use context.WithTimeout, or a branch with Run.Sleep")
			}
			release()
		})()
	}

	if observes {
		<-kept.Done()
	}
}

// replayMark is the fraction of a millisecond at which a strict test replays a function. Steps that are not replayed
// return at other times. The deadline of a timeout therefore shows whether the replay has created it.
const replayMark = 271_828 * time.Nanosecond

func fraction(t time.Time) time.Duration { return time.Duration(t.Nanosecond()) % time.Millisecond }

// markReplayTime delays the replay of a strict test until the next replayMark.
func (x *execution) markReplayTime() {
	if x.hosted.strictReporter() != nil && len(x.known) > 0 {
		wait.Sleep(x.steps, (replayMark-fraction(time.Now())+time.Millisecond)%time.Millisecond)
	}
}

// leaveStrictly is called when a step returns. It does nothing outside of a strict test.
func (x *execution) leaveStrictly(r *history.Record) {
	if x.hosted.strictReporter() == nil || x.steps.Err() != nil || strings.HasPrefix(r.Name, branchPrefix) {
		return
	}
	if earlier, ok := x.known[r.Place]; ok && earlier.Open == 0 {
		return
	}
	if v, ok := x.hosted.observed.Load(x.stepKey(r.Place)); ok {
		release, _ := v.(context.CancelFunc)
		release()
	}
	if fraction(time.Now()) == replayMark {
		wait.Sleep(x.steps, time.Nanosecond)
	}
}

// checkNewDeadline fails a strict test if a deadline that is used for the first time was created by a replay, and
// the function has waited since then.
func (x *execution) checkNewDeadline(place string, deadline time.Time) {
	if x.hosted.strictReporter() != nil && fraction(deadline) == replayMark && fraction(time.Now()) != replayMark {
		x.failStrictly(place, "the context has a timeout that a replay has restarted, because no step had used it before an earlier wait; use context.WithDeadline(ctx, w.Now().Add(d))")
	}
}
