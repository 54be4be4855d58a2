package workflow

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// awaited is another workflow that the function waits for.
type awaited struct {
	typ, id string
	// firstName is the name of the type before it was renamed, or typ.
	firstName string
	wait      func(ctx context.Context, r sharding.Router, id string) (progress, error)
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
	default:
		defer x.collectWhileWaiting()()
		r.At, r.Always = x.b.now().UnixMilli(), compensates(ctx)
		d := x.beginActive(&r, "waits for "+other.typ+"/"+other.id)
		x.write(report{})
		w.release()
		x.recordOutcome(&r, x.awaitOutcome(ctx, &r, d, other))
		x.endActive(r.Place)
		w.acquire()
	}
	return progress{Over: true, outcome: r.outcome}
}

// awaitOutcome returns the outcome of the wait. If the wait for a child is interrupted, it cancels
// the child and keeps waiting, so that the parent never compensates for a child that then succeeds.
func (x *execution) awaitOutcome(user context.Context, r *record, d *activeStep, other awaited) outcome {
	ctx, cancel := context.WithCancel(x.steps)
	defer cancel()
	defer context.AfterFunc(user, cancel)()
	if !shielded(user) {
		defer context.AfterFunc(x.cancelled, cancel)()
	}
	result := func(ctx context.Context) (progress, error) {
		return other.wait(x.scoped(ctx, user), x.a.Router, other.id)
	}
	if out, ok := x.poll(ctx, r, d, result); ok {
		return out
	}
	interrupted, stops := outcome{}, other.child
	if x.cancelled.Err() != nil && !shielded(user) {
		interrupted = refused(context.Cause(x.cancelled))
	} else {
		interrupted, stops = contextOutcome(user.Err()), other.scoped
	}
	if !stops {
		return interrupted
	}
	out, _ := x.poll(x.steps, r, d, func(ctx context.Context) (progress, error) {
		reason := fmt.Sprintf("its parent %s/%s stopped waiting: %s", x.b.name, x.a.ID, interrupted.Text)
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if err := other.cancel(attempt, x.a.Router, other.id, reason); err != nil && !errors.Is(err, ErrOver) {
			return progress{}, err
		}
		return result(ctx)
	})
	if out.Code == codeOf(ErrCancelled) {
		return interrupted
	}
	return out
}

// poll calls ask until it has an outcome. It returns false if ctx is done first.
func (x *execution) poll(ctx context.Context, r *record, d *activeStep, ask func(context.Context) (progress, error)) (outcome, bool) {
	retry := wait.Backoff{Min: callPause, Max: lastCallPause, Jitter: 0.5}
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
		x.awaitRetry(r, d, err, 0, retry.Next())
	}
}
