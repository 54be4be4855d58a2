package workflow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// awaited is another workflow that the function waits for.
type awaited struct {
	typ, id string
	// firstName is the name of the type before it was renamed, or typ.
	firstName string
	wait      func(ctx context.Context, r sharding.Router, id string) (progress, error)
	watch     sharding.Method[address, watched]
	cancel    func(ctx context.Context, r sharding.Router, id, reason string) error
	// child is set if the function has started it. A child is canceled together with its parent.
	child bool
	// scoped is set if the function has called Type.Run. The child is then also canceled when the
	// context is done.
	scoped bool
}

// awaitOther waits for another workflow, as a step.
func (w *Run) awaitOther(ctx context.Context, other awaited) progress {
	x := w.x
	alias := text("wait " + other.firstName + " " + other.id)
	r, ok := w.lookUp("wait "+other.typ+" "+other.id, alias)
	w.pause()
	if other.firstName != other.typ {
		r.ID = alias
	}
	defer w.leave(&r)
	ctx, cancel := w.stepContext(ctx, &r, ok)
	defer cancel()
	var result *outcome
	result, other.child = x.children.pop(other.typ, other.id)
	switch {
	case ok || !other.child && x.isCancelled(ctx, &r):
	case result != nil:
		x.recordOutcome(&r, *result)
	case x.replay != nil: // the history ends here
		x.enqueue(r)
		x.write(report{})
		unwind()
	default:
		defer x.collectWhileWaiting()()
		r.At, r.Always = x.b.now().UnixMilli(), compensates(ctx)
		d := x.beginActive(&r, "waits for "+other.typ+"/"+other.id)
		x.write(report{})
		w.release()
		x.recordOutcome(&r, w.awaitOutcome(ctx, &r, d, other))
		if d.resumed || d.bell != nil { // the other workflow waits until the outcome is stored
			x.keep()
			x.flushSoon()
		}
		x.endActive(r.Place)
		w.acquire()
	}
	return progress{Over: true, outcome: r.outcome}
}

// awaitOutcome returns the outcome of the wait. If the wait for a child is interrupted, it cancels
// the child and keeps waiting, so that the parent never compensates for a child that then succeeds.
func (w *Run) awaitOutcome(user context.Context, r *record, d *activeStep, other awaited) outcome {
	x := w.x
	ctx, cancel := context.WithCancel(x.steps)
	defer cancel()
	defer context.AfterFunc(user, cancel)()
	if !shielded(user) {
		defer context.AfterFunc(x.cancelled, cancel)()
	}
	result := func(ctx context.Context) (progress, error) {
		return w.awaitEnd(x.scoped(ctx, user), user, d, other, !shielded(user))
	}
	out, ok := w.poll(ctx, r, d, result)
	canceled := x.cancelled.Err() != nil && !shielded(user)
	if ok && (out.Code != codeOf(ErrCancelled) || !canceled && user.Err() == nil) { // otherwise an earlier run may have canceled the child
		if earlier := contextOutcome(context.Canceled); other.scoped && d.resumed &&
			out.Code == codeOf(ErrCancelled) && strings.HasSuffix(out.Text, x.stopReason(earlier)) {
			return earlier // the branch that cancels the context has not been replayed that far
		}
		return out
	}
	interrupted, stops := outcome{}, other.child
	if canceled {
		interrupted = refused(context.Cause(x.cancelled))
	} else {
		interrupted, stops = contextOutcome(user.Err()), other.scoped
	}
	if !stops || ok {
		return interrupted
	}
	out, _ = w.poll(x.steps, r, d, func(ctx context.Context) (progress, error) {
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if err := other.cancel(attempt, x.a.Router, other.id, x.stopReason(interrupted)); err != nil && !errors.Is(err, ErrOver) {
			return progress{}, err
		}
		return w.awaitEnd(x.scoped(ctx, user), ctx, d, other, false)
	})
	if out.Code == codeOf(ErrCancelled) {
		return interrupted
	}
	return out
}

// stopReason returns the reason with which a child is canceled.
func (x *execution) stopReason(interrupted outcome) string {
	return fmt.Sprintf("its parent %s/%s stopped waiting: %s", x.b.name, x.a.ID, interrupted.Text)
}

// longestChildPoll is the longest time for which a step relies on a wakeup from another workflow.
const longestChildPoll = time.Hour

// awaitEnd returns the outcome of another workflow. It waits in memory at first, and then asks to be woken.
// ctx must be canceled after user is done, and after Cancel if cancelable is set.
func (w *Run) awaitEnd(ctx, user context.Context, d *activeStep, other awaited, cancelable bool) (progress, error) {
	x := w.x
	for patience, rested := keepFor, d.resumed; ; patience = maxPatience {
		if !rested {
			attempt, cancel := context.WithTimeout(ctx, patience)
			v, err := other.wait(attempt, x.a.Router, other.id)
			if cancel(); sharding.CodeOf(err) != sharding.Timeout || ctx.Err() != nil {
				return v, err
			}
		}
		attempt, cancel := context.WithTimeout(ctx, wakeFor) // an unknown method is retried until then
		reply, err := other.watch.Ask(attempt, x.a.Router, other.id, x.addressOf(d.Place))
		if cancel(); reply.Outcome != nil {
			return progress{Over: true, outcome: *reply.Outcome}, nil
		}
		// After an error, only a call to wait shows whether the workflow has finished.
		rested = reply.Wakes || x.b.resumer.short() && (err == nil || !rested && sharding.CodeOf(err) == sharding.UnknownMethod)
		if rested && !w.rest(user, &respite{step: d, lasts: w.pollAfter(longestChildPoll), cancelable: cancelable, retried: x.lastRetried()}) {
			<-ctx.Done()
			return progress{}, ctx.Err()
		}
	}
}

// poll calls ask until it has an outcome. It returns false if ctx is done first.
func (w *Run) poll(ctx context.Context, r *record, d *activeStep, ask func(context.Context) (progress, error)) (outcome, bool) {
	x := w.x
	for {
		v, err := ask(ctx)
		if x.steps.Err() != nil {
			unwind()
		}
		if err == nil {
			return v.outcome, true
		}
		if ctx.Err() != nil {
			return outcome{}, false
		}
		if out, ok := lasting(err); ok {
			return out, true
		}
		w.awaitRetry(r, d, err, 0, lastCallPause)
	}
}
