package workflow

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/call/watch"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// Method.Until repeats a query after each notification of a change. Notifications can be lost, so it also polls.
// The subscription outlives a suspended run, and wakes the workflow once.

const (
	// queryPause is the shortest interval between two queries of a condition.
	queryPause = 50 * time.Millisecond
	// longestConditionPoll is the longest time for which a suspended workflow relies on a notification.
	longestConditionPoll = 10 * time.Minute
)

// until implements Method.Until. call is the name that a call of the query would have.
func (w *Run) until(ctx context.Context, call, entityType, id string, m *sharding.MethodDef, c watch.Condition) (any, error) {
	x := w.x
	r, ok, resumed := w.lookUpAwait("until "+call, "")
	defer w.leaveStep(&r)
	defer x.removeContender(r.Place)
	c.Query = x.prepareCall(&r, ok, m, c.Query)
	w.pauseForStep(ok)

	ctx, cancel := w.stepContext(ctx, &r, ok)
	defer cancel()
	switch {
	case ok || (resumed == nil && x.recordIfCancelled(ctx, &r)):
	case x.replay != nil: // the history ends here
		x.enqueue(r)
		x.write(report{})
		unwind()
	default:
		defer x.collectWhileWaiting()()
		w.await(ctx, &r, resumed, "a condition of "+call, func(d *activeStep) history.Outcome {
			return w.awaitCondition(ctx, &r, d, m, c.Done, func(ctx context.Context) (any, error) {
				return x.activation.Router.RouteAsk(ctx, entityType, id, m, c.Query)
			})
		})
	}
	return w.recordedReply(&r, entityType, id, m)
}

// awaitCondition returns the first reply for which done returns true, a rejection, or the reason of an interruption.
func (w *Run) awaitCondition(user context.Context, r *history.Record, d *activeStep, m *sharding.MethodDef, done func(any) bool, query func(context.Context) (any, error)) history.Outcome {
	x := w.x
	s := x.subscribe(d.Place)
	defer s.leave()
	var read provenance.Set
	defer noteSources(r, &read)

	base := x.withCallScope(x.steps, user)
	base = watch.With(scope.With(base, scope.From(base).WithSources(&read)), s.watcher)
	for {
		s.beginQuery()
		began := time.Now()
		ctx, cancel := context.WithTimeout(base, min(max(callTimeout, d.timeout), x.hosted.settings.StepTimeout))
		reply, err := query(ctx)
		cancel()
		if x.steps.Err() != nil {
			unwind()
		}

		if refusal, rejected := sharding.AsRefusal(err); rejected {
			return history.Outcome{Code: refusal.Code, Text: storableText(refusal.Text)}
		} else if err == nil && done(reply) {
			if x.cancelled.Err() != nil && !isShielded(user) { // the condition may have become true only after Cancel
				return rejectionOutcome(context.Cause(x.cancelled))
			}
			if d.contender != nil {
				w.orderResult(d.contender, func() int64 { return x.hosted.now().UnixMilli() })
			}
			return x.replyOutcome(r, m, reply)
		}

		x.markUnfinished(d)
		if out, interrupted := x.interruption(user); interrupted {
			return out
		}
		if err != nil {
			w.retryCondition(r, d, err, time.Since(began))
			continue
		}

		x.mu.Lock()
		d.attempts, d.err = 0, ""
		x.mu.Unlock()

		// After a new subscription, query again immediately, because a change before it has sent no notification.
		added, missing := s.watcher.Subscribe(x.steps)
		if !added {
			s.lasts = w.conditionPoll(missing)
			if !w.waitOrSuspend(user, &suspendableWait{step: d, lasts: s.lasts, cancelable: !isShielded(user), retried: x.lastRetried()}) {
				out, _ := x.interruption(user)
				return out
			}
			wait.Sleep(x.steps, queryPause-time.Since(began))
		}
	}
}

// interruption returns the outcome of a wait after Cancel, or after its context is done.
func (x *execution) interruption(ctx context.Context) (out history.Outcome, interrupted bool) {
	switch {
	case x.steps.Err() != nil: // this also cancels ctx
		unwind()
	case x.cancelled.Err() != nil && !isShielded(ctx):
		return rejectionOutcome(context.Cause(x.cancelled)), true
	case ctx.Err() != nil:
		return contextOutcome(ctx.Err()), true
	}
	return out, false
}

// retryCondition waits after a failed query. Settings.Deadline counts from the first of the consecutive failures.
func (w *Run) retryCondition(r *history.Record, d *activeStep, err error, took time.Duration) {
	x := w.x
	if code := sharding.CodeOf(err); code == sharding.Malformed || code == sharding.TooLarge {
		x.block(&history.Block{Place: r.Place, Text: fmt.Sprintf("%q can never run: %v", r.Name, err), Code: true})
	}
	x.mu.Lock()
	if d.attempts == 0 {
		r.At = x.hosted.now().UnixMilli()
		d.At = r.At
	}
	if errors.Is(err, context.DeadlineExceeded) || sharding.CodeOf(err) == sharding.Timeout {
		d.timeout = 2 * took
	}
	x.mu.Unlock()
	w.awaitRetry(r, d, err, x.hosted.settings.Attempts, lastCallPause)
}

// conditionPoll returns the time until the next query: a tenth of the time that the step has waited, within limits.
// missing is set if no notification will come.
func (w *Run) conditionPoll(missing bool) time.Duration {
	shortest, longest := watch.PollEvery, watch.PollEvery
	if missing {
		shortest = time.Second
	}
	if w.x.hosted.suspensionRule().Tight { // each poll costs a replay
		longest = longestConditionPoll
	}
	return wait.Jitter(max(min(w.x.hosted.now().Sub(w.Now())/10, longest), shortest), 0.25)
}

// A subscription wakes a step after changes of the entities that its query has read.
type subscription struct {
	watcher *watch.Watcher
	// wake wakes the workflow through its entity. It does not refer to the run.
	wake func()
	// lasts is the duration of the step's latest suspendable wait.
	lasts time.Duration
	place string

	mu sync.Mutex
	// x is nil once the step has left. Only the step's goroutine changes it.
	x *execution
	// changed is set if a notification has arrived since the latest query started.
	changed bool
	// expiry is set while the subscription outlives its run.
	expiry *time.Timer
}

func (x *execution) subscribe(place string) *subscription {
	s := &subscription{x: x, place: place}
	s.watcher = watch.NewNotifying(s.notify)
	step, life, router := x.addressOf(place), x.hosted.life, x.activation.Router
	s.wake = func() { sendWakeup(life, step, router, wakeRunning) }
	return s
}

func (s *subscription) wakeSuspended() {
	s.watcher.Close()
	s.wake()
}

func (s *subscription) beginQuery() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = false
}

func (s *subscription) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = true
	switch {
	case s.x != nil:
		if s.x.wake(s.place) == wakeMissed && s.x.hosted.strictReporter() != nil { // awaitGoTimers may delay the call of leave
			go s.wake()
		}
	case s.expiry != nil && s.expiry.Stop():
		go s.wakeSuspended()
	}
}

// leave is called when the step has finished or its goroutine exits.
func (s *subscription) leave() {
	s.mu.Lock()
	suspended, changed := s.x.asleep.Load(), s.changed
	s.x = nil
	if suspended && !changed {
		s.expiry = time.AfterFunc(s.lasts, s.watcher.Close)
	}
	s.mu.Unlock()
	switch {
	case !suspended:
		s.watcher.Close()
	case changed:
		go s.wakeSuspended()
	}
}
