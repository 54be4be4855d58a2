package admission

import (
	"container/list"
	"errors"
	"slices"
	"time"
)

var (
	// ErrOverloaded is returned by a Flow whose store cannot keep up.
	ErrOverloaded = errors.New("the store has more work than it can complete in time")
	// ErrStalled is returned by a Flow that has not admitted an operation in time,
	// although its caller could still try again, or the store is not responding.
	ErrStalled = errors.New("the store has not completed earlier operations")
)

// A Flow queues one kind of operation at a [Gate], such as the loads of an entity type.
// It is safe for concurrent use.
type Flow struct {
	gate   *Gate
	policy Policy

	// The remaining fields are guarded by the gate's lock.

	active int
	// started has the waiters with Caller.Started or Caller.Invested, and fresh has the others.
	started, fresh line
	slowness       slowness
}

// NewFlow returns a new flow that passes g.
func (g *Gate) NewFlow() *Flow { return &Flow{gate: g} }

// line is a queue of *waiter.
type line struct {
	list.List

	// moved is the value of Gate.issued when the line last advanced, or became nonempty.
	moved uint64
	// skipped is the mean number of tickets that go to other lines before this one advances.
	skipped float64
}

func (l *line) head() *waiter {
	w, _ := l.Front().Value.(*waiter)
	return w
}

// tickets predicts how many tickets the gate issues until the line is empty.
func (l *line) tickets() float64 { return float64(l.Len()) * (1 + l.skipped) }

type waiter struct {
	Caller

	// done is closed after ticket or err has been set.
	done   chan struct{}
	ticket Ticket
	err    error
}

// Check returns ErrOverloaded if the flow would reject a new operation. Call it
// before work that must be followed by [Flow.Enter] to be of any use. caller is
// called only if other operations are waiting.
func (f *Flow) Check(caller func() Caller) error {
	f.gate.mu.Lock()
	defer f.gate.mu.Unlock()
	if f.waiting() == 0 {
		return nil
	}
	now, c := time.Now(), caller()
	q := f.queue(now, c)
	if f.waiting() >= 5*maxQueued {
		return ErrOverloaded
	}
	if c.Started || q.Wait == 0 {
		return nil
	}
	// Without this, entities with a backlog would refill the gate with their oldest calls.
	if p := f.policyFor(c); c.Waited > q.target(now, c.Deadline) && p.overloaded(now) || !p.Admit(now, f.startBy(c), q) {
		f.gate.policy.Miss(now)
		f.gate.lastReject = now
		return ErrOverloaded
	}
	return nil
}

// Enter waits until an operation may start, for at most patience and not beyond
// the caller's deadline. It returns ErrOverloaded or ErrStalled if the operation
// must not run. Otherwise the caller must pass the ticket to [Flow.Leave]. caller
// is called only if the operation has to wait.
func (f *Flow) Enter(patience time.Duration, caller func() Caller) (Ticket, error) {
	g, now := f.gate, time.Now()
	g.mu.Lock()
	if g.hasRoom(f, now) {
		defer g.mu.Unlock()
		return g.issue(f, now), nil
	}
	w := &waiter{Caller: caller(), done: make(chan struct{})}
	l := &f.fresh
	if w.Started || w.Invested {
		l = &f.started
	}
	if l.Len() == 0 {
		l.moved = g.issued
	}
	if !slices.Contains(g.backlogged, f) {
		g.backlogged = append(g.backlogged, f)
	}
	at := l.PushBack(w)
	g.mu.Unlock()

	expired := w.wait(now, patience)
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-w.done:
		return w.ticket, w.err
	default:
	}
	l.Remove(at)
	if !expired || w.Patient || !g.lastSuccess.After(now) {
		return Ticket{}, ErrStalled
	}
	f.policy.Miss(time.Now())
	return Ticket{}, ErrOverloaded
}

// wait blocks until w is served or gives up. It reports whether the caller's deadline has passed.
func (w *waiter) wait(now time.Time, patience time.Duration) (expired bool) {
	expires := !w.Deadline.IsZero() && w.Deadline.Sub(now) <= patience
	if expires {
		patience = w.Deadline.Sub(now)
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-w.done:
	case <-w.Done:
	case <-timer.C:
		return expires
	}
	return false
}

// Leave records that an operation has finished. Only operations that the store has completed affect the
// limit, because an outage is no evidence about its capacity.
func (f *Flow) Leave(t Ticket, completed bool) {
	g, now := f.gate, time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if completed {
		g.lastSuccess = now
		target := g.target(now)
		if f.slowness.add(t, now, target) {
			g.slow = f
		}
		g.adapt(t, now.Sub(t.began), target)
	}
	g.active--
	f.active--
	g.dispatch(now)
}

// serve starts or rejects the flow's next operation.
func (f *Flow) serve(now time.Time) {
	g, l := f.gate, &f.fresh
	if f.started.Len() > 0 {
		l = &f.started
	}
	w := l.head()
	l.Remove(l.Front())
	defer close(w.done)
	if q := f.queue(now, w.Caller); !w.Started && q.Wait > 0 && !f.policyFor(w.Caller).Serve(now, f.startBy(w.Caller), q) {
		w.err = ErrOverloaded
		return
	}
	// Lines can alternate in runs as long as the limit, so the mean must cover that many tickets.
	l.skipped += (float64(g.issued-l.moved) - l.skipped) / float64(max(g.limit, 8))
	w.ticket = g.issue(f, now)
	l.moved = g.issued
}

// policyFor returns the policy that applies to c. Invested work is the result of calls that another flow
// has admitted, so its queue is kept short while any flow is overloaded.
func (f *Flow) policyFor(c Caller) *Policy {
	if c.Invested {
		return &f.gate.policy
	}
	return &f.policy
}

func (f *Flow) waiting() int { return f.started.Len() + f.fresh.Len() }

// startBy returns the latest time at which an operation can start and still meet
// its deadline, or zero if it has none.
func (f *Flow) startBy(c Caller) time.Time {
	if c.Deadline.IsZero() {
		return c.Deadline
	}
	return c.Deadline.Add(-f.gate.latency.Estimate())
}

// queue predicts the wait behind the operations that run before c. The wait is zero unless
// the store is known to work at its capacity: it may be faster once the limit has
// grown, or it may be unavailable, which callers should not see as overload.
func (f *Flow) queue(now time.Time, c Caller) Queue {
	g := f.gate
	latency := g.latency.Estimate()
	if latency < g.target(now)/4*3 || now.Sub(g.lastSuccess) > 2*latency {
		return Queue{}
	}
	n, tickets := f.started.Len(), f.started.tickets()
	if !c.Invested {
		n, tickets = f.waiting(), tickets+f.fresh.tickets()
	}
	// The measured interval is too long while the load rises, and the derived one while the limit falls.
	perTicket := min(g.interval.Estimate(), latency/time.Duration(g.limit))
	wait := time.Duration(tickets * float64(perTicket))
	return Queue{Len: n, Wait: wait, Turn: latency / 4, Shared: true}
}
