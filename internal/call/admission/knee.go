package admission

import "time"

// Unless the store is overloaded, a flow may start operations until the gate has headroom times
// as many as at the flow's knee, but at most maxHeadroom more.
const headroom, maxHeadroom = 8, 1024

// reorderWindow is the time within which operations may reach the store in any order.
const reorderWindow = 5 * time.Millisecond

// concurrency measures how many operations of a gate may have been ahead of another in the store.
type concurrency struct {
	// completed counts operations.
	completed int
	// The latest operations started together at burst, when earlier others were in progress.
	burst   time.Time
	earlier int
}

// sample is the state of a concurrency at the start of an operation.
type sample struct{ ahead, completed int }

// begin is called when an operation starts while active others are in progress.
func (c *concurrency) begin(now time.Time, active int) sample {
	if now.Sub(c.burst) > reorderWindow {
		c.burst, c.earlier = now, active
	}
	return sample{min(c.earlier, active), c.completed}
}

// end returns the concurrency of a completed operation, which may have waited for operations that
// started before it or finished before it.
func (c *concurrency) end(s sample) int {
	c.completed++
	return max(s.ahead+1, c.completed-s.completed)
}

// knee finds the concurrency of a gate up to which the latency of one flow does not depend on
// the load. It distinguishes a store that is slow from one that is saturated. Each flow has
// its own, because a store may serve reads quickly while its writes queue.
type knee struct {
	// Operations have taken about latency with up to active of them in progress.
	latency time.Duration
	active  int
	// ceiling limits the headroom if a call has been lost in the store's current queue. It is zero otherwise.
	ceiling int
	// slowdowns is the value of Gate.slowdowns that the knee reflects.
	slowdowns int
}

// evidence is the state of the store that the duration of an operation indicates.
type evidence int

const (
	hadRoom evidence = iota
	// hadQueue means that the concurrency explains the duration.
	hadQueue
	// slowedDown means that the store has become slower at a concurrency that it used to handle.
	slowedDown
)

// add records a completed operation and its concurrency.
func (k *knee) add(active int, took time.Duration) evidence {
	switch {
	case k.active == 0, took < k.latency*2/3:
		k.latency, k.active = took, active
	case took <= k.latency*3/2:
		k.active = max(k.active, active)
	case active > k.active:
		return hadQueue
	case took > k.latency*5/2: // a smaller factor would also match a slowly growing queue
		k.latency, k.active, k.ceiling = took, active, 0
		return slowedDown
	}
	k.ceiling = 0
	return hadRoom
}

// floor returns the number of operations that are not known to be too many for the store.
func (k *knee) floor() int {
	n := min(headroom*k.active, k.active+maxHeadroom)
	if k.ceiling > 0 {
		return min(n, max(k.ceiling, k.active))
	}
	return n
}

// observe updates the knee of f with a completed operation.
func (g *Gate) observe(f *Flow, t Ticket, took time.Duration) evidence {
	k, active := &f.knee, g.concurrency.end(t.sample)
	if k.slowdowns != g.slowdowns { // another flow has found the store slower
		*k = knee{slowdowns: g.slowdowns}
	}
	if k.active == 0 && g.saturated && len(g.backlogged) > 0 { // it would start from a latency that includes the queue
		return hadQueue
	}
	e := k.add(active, took)
	if e == slowedDown {
		g.slowdowns++
		k.slowdowns++
	}
	return e
}
