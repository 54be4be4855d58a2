package workflow

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
	"github.com/holdfast-go/holdfast/workflow/internal/limit"
)

const (
	// limitedSuffix follows the name of a step with a Limit in the history until the step has finished. An
	// older node would run the step without a slot. The suffix makes it block the workflow instead, because
	// the history does not match its code; see docs/internals/formats.md.
	limitedSuffix = " [has a workflow.Limit]"
	// slotLease is how long an attempt may run after its last renewal. It leaves a canceled attempt time to return.
	slotLease  = limit.ExpireAfter - abandonAfter
	renewEvery = 3 * time.Second
	// slotTimeout limits a call whose reply is not deferred.
	slotTimeout = 2 * time.Second
	// ticketLen keeps the stored queue small. It is 64 bits of the step's key.
	ticketLen = 16
)

var errSlotLost = errors.New("the slot of the step's limit could not be renewed")

// slotClient sends the calls of one attempt to the entity of a key.
type slotClient struct {
	limit   *limit.Type
	router  sharding.Router
	key     string
	request limit.Request
}

func (c *slotClient) ask(ctx context.Context, m sharding.Method[limit.Request, bool], timeout time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return m.Ask(ctx, c.router, c.key, c.request)
}

// awaitSlot blocks until a has a slot, which it keeps until its function has returned. It returns false if
// ctx is done, the workflow is canceled or the step has an outcome first.
func (s *stepRun) awaitSlot(ctx context.Context, a *attempt) (e ending, held bool) {
	w, x, r := s.w, s.w.x, s.record
	c := &slotClient{s.options.limit.keys, x.activation.Router, s.options.key, limit.Request{Ticket: x.stepKey(r.Place)[:ticketLen], Token: a.token}}
	c.request.Since = x.hosted.now().UnixMicro()
	if s.marked && s.tries.N == 0 { // an earlier run has joined the queue
		c.request.Since, c.request.Returns = fromMillis(r.At).UnixMicro(), true
	}

	life := x.hosted.life
	if strings.Contains(c.key, "/") { // any other key is shared by all tenants
		life = x.withCallScope(life, ctx)
	}
	waiting, stop := context.WithCancel(life)
	defer stop()
	defer context.AfterFunc(x.steps, stop)()
	defer context.AfterFunc(ctx, stop)()
	if !a.shielded {
		defer context.AfterFunc(x.cancelled, stop)()
	}

	// A suspended workflow keeps its place in the queue.
	defer func() {
		if held || x.asleep.Load() {
			return
		}
		if x.isLeaving() || x.detached.Load() != nil { // the next owner takes over the place in the queue
			c.request.Ticket = ""
		}
		go c.freeSlot(life) // a call without a reply may have taken a slot
	}()

	w.releasePermit()
	status := fmt.Sprintf("waits for a slot of %s/%s", c.limit.Name(), c.key)
	x.setActivity(s.active, status)

	retry, backoff := wait.Backoff{Min: callPause, Max: time.Second, Jitter: 0.5}, wait.Backoff{Min: time.Second, Max: lastPause, Jitter: 0.5}
	began, saved := time.Now(), false
	for waiting.Err() == nil && ctx.Err() == nil && (a.shielded || x.cancelled.Err() == nil) {
		sent := time.Now()
		granted, err := c.ask(waiting, c.limit.Take, limit.TakeFor+slotTimeout)
		code := sharding.CodeOf(err)
		switch {
		case granted:
			c.request.Ticket = ""
			go c.holdSlot(life, a, sent, s.options.timeout)
			x.setActivity(s.active, "runs "+r.Name)
			return e, true
		case waiting.Err() != nil:
			continue
		case errors.Is(err, sharding.ErrOtherTenant):
			return endingOf(r.Name, history.Value{}, err), false
		case code == sharding.UnknownType || code == sharding.Malformed:
			x.block(&history.Block{Place: r.Place, Code: true, Text: fmt.Sprintf("%q cannot get a slot: %v", r.Name, err)})
		}

		s.markWaiting()
		if !saved && s.last != nil && time.Since(began) >= limit.TakeFor {
			saved = true
			s.storeTries() // keeps tries.Spent in case of a crash
		}

		// Ask for a wakeup instead of polling if the queue is full, or if waiting workflows must leave memory. In the
		// second case, the step first polls for limit.TakeFor, unless it has been resumed or the test is strict.
		var sleeps time.Duration
		if rule := x.hosted.suspensionRule(); errors.Is(err, ErrQueueFull) || (err == nil && rule.Tight && (rule.Forced || s.active.resumed || time.Since(began) >= limit.TakeFor)) {
			sleeps = s.requestWakeup(waiting, c)
		}
		switch {
		case sleeps > 0 && err != nil:
			s.awaitRoom(ctx, err, &suspendableWait{lasts: sleeps})
		case sleeps > 0:
			s.waitOrSuspend(ctx, &suspendableWait{lasts: sleeps, cancelable: !a.shielded, retried: x.lastRetried()})
		case err == nil:
			c.request.Queued, c.request.Returns = true, true
			retry.Reset()
			x.setActivity(s.active, status)
		case code == sharding.Rejected || code == sharding.Failed || code == sharding.Unreadable:
			s.awaitRoom(ctx, err, &suspendableWait{lasts: backoff.Next(), backoff: true})
		default:
			x.setActivity(s.active, status+": "+storableText(err.Error()))
			wait.Sleep(waiting, retry.Next())
		}
	}

	if x.steps.Err() != nil || life.Err() != nil {
		unwind()
	}
	return e, false
}

// requestWakeup asks the limit's entity for a wakeup. It returns how long the step may wait for that, or 0 if none
// will come.
func (s *stepRun) requestWakeup(ctx context.Context, c *slotClient) time.Duration {
	if s.forced { // a suspension would reset it
		return 0
	}
	q := limit.SleepRequest{Step: s.w.x.addressOf(s.record.Place), For: s.w.pollAfter(limit.LongestPoll)}
	ctx, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	if wakes, _ := c.limit.Sleep.Ask(ctx, c.router, c.key, q); !wakes {
		return 0
	}
	return q.For
}

// awaitRoom reports why the step cannot join the queue, and waits. That does not count as an attempt.
func (s *stepRun) awaitRoom(ctx context.Context, err error, p *suspendableWait) {
	x, d := s.w.x, s.active
	x.mu.Lock()
	attempts, last, next := d.attempts, d.err, d.next
	d.outside = true
	x.mu.Unlock()
	p.retried, p.cancelable = x.countFailure(s.record, d, err, 0, p.lasts), !isShielded(ctx)
	s.waitOrSuspend(ctx, p)
	x.mu.Lock()
	d.attempts, d.err, d.next, d.outside = min(attempts, d.attempts), last, next, false
	x.mu.Unlock()
}

// startRecord returns the record with which the step starts.
func (s *stepRun) startRecord() history.Record {
	r := *s.record
	if s.options.limit != nil {
		r.Name, s.marked = r.Name+limitedSuffix, true
	}
	return r
}

// markWaiting adds a step that has to wait to the history, unless it is there with limitedSuffix.
func (s *stepRun) markWaiting() {
	if s.marked {
		return
	}
	r, t := s.startRecord(), s.tries
	t.Queued = r.Open == 0
	r.Open, r.Value = max(r.Open, 1), t.Encode()
	s.w.x.enqueue(r)
	s.w.x.write(report{})
}

// holdSlot renews the slot of an attempt, and frees it when the function has returned. If the function ignores
// the cancellation of its context, it keeps the slot until the attempt's timeout has passed too.
func (c *slotClient) holdSlot(life context.Context, a *attempt, granted time.Time, timeout time.Duration) {
	defer c.freeSlot(life)

	lose := func() {
		if a.ctx.Err() == nil {
			a.cancel(errSlotLost)
			a.x.hosted.log.WarnContext(life, "step of a workflow has lost its slot and is canceled", slog.String("entity_type", a.x.hosted.name), slog.String("entity_id", a.x.activation.ID),
				slog.String("step", a.step.Name), slog.String("limit", c.limit.Name()))
		}
	}
	lease := time.AfterFunc(slotLease-time.Since(granted), lose)
	defer lease.Stop()

	next := time.NewTimer(renewEvery - time.Since(granted))
	defer next.Stop()
	for a.ctx.Err() == nil || time.Since(granted)-abandonAfter < timeout {
		select {
		case <-next.C:
		case <-a.done:
			return
		case <-life.Done():
			return
		}

		sent := time.Now()
		held, err := c.ask(life, c.limit.Renew, slotTimeout)
		switch {
		case err != nil && awaitsStore(life, c.router, c.limit.Name(), c.key, err):
			lease.Reset(slotLease - time.Since(sent))
			next.Reset(renewEvery)
		case err != nil:
			next.Reset(firstPause)
		case !held:
			lose()
			return
		default:
			lease.Reset(slotLease - time.Since(sent))
			next.Reset(renewEvery)
		}
	}
}

// freeSlot gives up the slot and the place in the queue. It stops trying when they have expired.
func (c *slotClient) freeSlot(life context.Context) {
	ctx, cancel := context.WithTimeout(life, limit.ExpireAfter)
	defer cancel()
	for retry := (wait.Backoff{Min: callPause, Max: time.Second, Jitter: 0.5}); ; {
		_, err := c.ask(ctx, c.limit.Free, slotTimeout)
		code := sharding.CodeOf(err)
		if err == nil || code == sharding.Rejected || code == sharding.UnknownType || code == sharding.Malformed || !wait.Sleep(ctx, retry.Next()) {
			return
		}
	}
}

// withSlot returns a function that does not start f after its slot was lost, and that explains the
// cancellation if the slot is lost later.
func withSlot(f func(context.Context) (history.Value, error)) func(context.Context) (history.Value, error) {
	return func(ctx context.Context) (history.Value, error) {
		if errors.Is(context.Cause(ctx), errSlotLost) {
			return history.Value{}, errSlotLost
		}
		v, err := f(ctx)
		if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errSlotLost) {
			err = fmt.Errorf("%w (%w)", err, errSlotLost)
		}
		return v, err
	}
}
