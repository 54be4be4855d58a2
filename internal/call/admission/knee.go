package admission

import "time"

// Unless the store is overloaded, a flow may start operations until the gate has headroom times
// as many as at the flow's knee, but at most maxHeadroom more.
const headroom, maxHeadroom = 8, 1024

// reorderWindow is the time within which operations may reach the store in any order.
const reorderWindow = 5 * time.Millisecond

// queueLatency is the latency from which a knee may include a significant wait in the store. Below it, fast
// operations do not refute a slowdown, because a slow store with variable latency has a few of those too.
const queueLatency = 50 * time.Millisecond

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
	// confirmed is the start of the latest operation that has taken about latency.
	confirmed time.Time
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

// add records a completed operation and its concurrency. flood is set if the number of operations in progress has
// doubled since it started.
func (k *knee) add(active int, began time.Time, took time.Duration, flood bool) evidence {
	switch {
	case k.active == 0, took < k.latency*2/3:
		k.latency, k.active, k.confirmed = took, active, began
	case took <= k.latency*3/2:
		k.active = max(k.active, active)
		if began.After(k.confirmed) {
			k.confirmed = began
		}
	case active > k.active:
		return hadQueue
	case took > k.latency*5/2 && (!flood || !k.refutes(began)): // a smaller factor would also match a slowly growing queue
		k.latency, k.active, k.confirmed, k.ceiling = took, active, began, 0
		return slowedDown
	}
	k.ceiling = 0
	return hadRoom
}

// refutes reports whether the store has kept its latency since a slow operation started. That operation was then
// more expensive than others, like a write that updates the reminder index first and so passes the store's queue
// multiple times. In a flood, treating it as a slowdown would let the knee grow with the queue. At a steady load it
// must count, because the knee has to follow a store whose latency varies.
func (k *knee) refutes(began time.Time) bool {
	return k.latency >= queueLatency && !began.After(k.confirmed)
}

// floor returns the number of operations that are not known to be too many for the store.
func (k *knee) floor() int {
	n := min(headroom*k.active, k.active+maxHeadroom)
	if k.ceiling > 0 {
		return min(n, max(k.ceiling, k.active))
	}
	return n
}

// sharedFloor is like floor, but for other flows that appear to wait in the store. Its small margin lets the knee grow
// if the store has room. The full headroom would move their backlog into a saturated store when a flood starts.
func (k *knee) sharedFloor() int { return min(k.floor(), k.active+k.active/8) }

// updateKnee updates the knee of f with a completed operation.
func (g *Gate) updateKnee(f *Flow, t Ticket, took time.Duration) evidence {
	k, active := &f.knee, g.concurrency.end(t.sample)
	// A new knee would start from a latency that includes the queue. A flow therefore keeps its old one during a
	// backlog, even if another flow has found the store slower. Only a timeout discards it immediately.
	backlog := g.saturated && len(g.backlogged) > 0
	if k.slowdowns < g.lastBackOff || (k.slowdowns < g.slowdowns && !backlog) {
		*k = knee{slowdowns: g.slowdowns}
	}
	if k.active == 0 && backlog {
		return hadQueue
	}

	// After a sudden slowdown, a few operations may overtake the first slow one, but cannot explain its duration.
	if k.active > 0 && took > baseTarget && took > headroom*time.Duration(active)*k.latency {
		active = t.sample.ahead + 1
	}

	e := k.add(active, t.began, took, g.active >= 2*t.active)
	if e == slowedDown {
		g.slowdowns++
		k.slowdowns = g.slowdowns
	}
	return e
}
