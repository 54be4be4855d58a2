package workflow

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// FirstDelay sets the delay between the first and the second attempt of a Step. Each later delay is twice
// as long, up to Settings.Backoff or d, whichever is longer. Delays are randomly shortened by up to half,
// but never below d. If d is not positive, the default of 50 to 100 ms applies.
func FirstDelay(d time.Duration) Option { return Option{firstDelay: min(max(d, 0), century)} }

// RetryAfter wraps the error of a [Step]'s function so that the next attempt starts no sooner than after d.
// Use it to pass on a provider's Retry-After header. It returns nil if err is nil.
//
// The delay may exceed Settings.Backoff, but is limited to Settings.Deadline. It still applies after the
// workflow has moved, but a crash may shorten it. [Type.Retry] skips it. RetryAfter does not add an attempt, and
// has no effect on a rejection or a [Permanent] error.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &delayError{err, min(max(d, 0), century)}
}

type delayError struct {
	error
	delay time.Duration
}

// Unwrap returns the cause.
func (e *delayError) Unwrap() error { return e.error }

// delayOf returns the delay that RetryAfter has added to err, or 0.
func delayOf(err error) time.Duration {
	if e, ok := errors.AsType[*delayError](err); ok {
		return e.delay
	}
	return 0
}

// backOff reports a failed attempt and waits for the next one. It returns false if the step was
// canceled during a delay that the program has chosen.
func (s *stepRun) backOff(ctx context.Context, err error) bool {
	x, first, asked := s.w.x, s.options.firstDelay, delayOf(err)
	if limit := x.hosted.settings.Deadline; limit > 0 {
		asked = min(asked, limit)
	}
	s.failures++
	if first > 0 {
		s.failures = s.tries.N // including those on earlier owners
	}

	retry := wait.Backoff{Min: cmp.Or(first, firstPause), Max: max(first, cmp.Or(x.hosted.settings.Backoff, lastPause)), Jitter: 0.5}
	pause := max(retry.After(s.failures), first, asked)
	if first > 0 || asked > 0 {
		s.notBefore = time.Now().Add(pause)
	} else if deadline, ok := ctx.Deadline(); ok {
		pause = min(pause, max(time.Until(deadline), 0))
	}

	if x.steps.Err() != nil { // the next owner runs it again
		unwind()
	}
	s.w.releasePermit()
	cancelable := x.cancelled.Err() == nil
	retried := x.countFailure(s.record, s.active, err, s.options.attempts, pause)
	if s.notBefore.IsZero() {
		s.waitOrSuspend(x.steps, &suspendableWait{lasts: pause, backoff: true, cancelable: cancelable, retried: retried})
		return true
	}
	return s.awaitDelay(ctx, retried)
}

// awaitDelay waits until s.notBefore, or until an operator retries the workflow after the time retried. It
// returns false if the step was canceled.
func (s *stepRun) awaitDelay(ctx context.Context, retried int64) bool {
	x, left := s.w.x, max(time.Until(s.notBefore), 0)
	s.w.releasePermit()
	x.mu.Lock()
	s.active.next = x.hosted.now().Add(left)
	x.mu.Unlock()
	ready := s.waitOrSuspend(ctx, &suspendableWait{lasts: left, backoff: true, cancelable: !isShielded(ctx), retried: retried})
	s.notBefore = time.Time{}
	return ready
}

// waitOrSuspend is like Run.waitOrSuspend. Before a suspension, it records that no attempt is running, so that the
// next run neither waits for this one nor counts a crash.
func (s *stepRun) waitOrSuspend(ctx context.Context, p *suspendableWait) bool {
	t := s.tries
	t.Run, t.Node, t.Queued = "", "", true
	p.step, p.open, p.stays = s.active, new(openRecord(s.record, 1, t)), s.forced
	ready := s.w.waitOrSuspend(ctx, p)
	if p.open == nil { // a message has prevented the suspension, so the next attempt records its start
		s.record.Open, s.last = 0, nil
	}
	return ready
}
