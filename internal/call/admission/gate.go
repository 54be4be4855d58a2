package admission

import (
	"slices"
	"sync"
	"time"
)

const (
	// initialLimit and minLimit are numbers of concurrent operations.
	initialLimit, minLimit = 128, 2
	// latencyTarget is the latency up to which a Gate admits more operations. It is fixed, because
	// nodes that derived it from the latency of a shared store would raise each other's targets
	// without end.
	latencyTarget = 500 * time.Millisecond
	// overloadTarget replaces latencyTarget under sustained overload. Every operation then takes
	// the target latency, and a call can need multiple operations in sequence.
	overloadTarget = 200 * time.Millisecond
)

// A Gate limits a node's concurrent operations on its store. The limit grows while
// operations are fast, and shrinks to the concurrency at which they take the target
// latency. Operations above the limit wait in their [Flow], where they can still be
// dropped without an effect.
//
// All flows share the limit, so the remaining operations of a call can take priority
// over new calls, even if they belong to another entity type.
//
// The zero value is ready for use, and it is safe for concurrent use.
type Gate struct {
	// policy records the rejections of all flows.
	policy Policy

	mu            sync.Mutex
	limit, active int
	// backlogged has the flows in which operations are waiting.
	backlogged []*Flow
	// wasFast is set once an operation has shown that the store can meet overloadTarget.
	wasFast bool
	// slow is the flow that was last found to be slow regardless of the load, or nil.
	slow *Flow
	// issued counts tickets.
	issued uint64
	// latency is the duration of an operation, and interval the time between two completions.
	latency, interval Pace
	lastSuccess       time.Time
	lastReject        time.Time
}

// LastRejection returns when [Flow.Check] last rejected an operation, or zero if it never has.
func (g *Gate) LastRejection() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastReject
}

// A Ticket represents an operation that has passed a Gate.
type Ticket struct {
	began  time.Time
	active int
	// throttled is set if the limit could not have been lower.
	throttled bool
}

// hasRoom reports whether an operation of f may start. Each flow has a few places beyond the
// limit, so that it makes progress even if the operations of other flows are blocked.
func (g *Gate) hasRoom(f *Flow, now time.Time) bool {
	if g.limit == 0 {
		g.limit = initialLimit
	}
	return g.active < g.limit || f.active < f.slowness.floor(now)
}

func (g *Gate) issue(f *Flow, now time.Time) Ticket {
	g.active++
	f.active++
	g.issued++
	return Ticket{began: now, active: g.active, throttled: g.limit == minLimit}
}

// dispatch starts or rejects waiting operations until there is no room for another.
func (g *Gate) dispatch(now time.Time) {
	for {
		g.backlogged = slices.DeleteFunc(g.backlogged, func(f *Flow) bool { return f.waiting() == 0 })
		var next *Flow
		var best rank
		for _, f := range g.backlogged {
			if !g.hasRoom(f, now) {
				continue
			}
			if r := g.rank(f, now); next == nil || r < best || r == best && f.active < next.active {
				next, best = f, r
			}
		}
		if next == nil {
			return
		}
		next.serve(now)
	}
}

// rank orders the flows that are waiting. Within a rank, they share the limit equally.
type rank int

const (
	rankFirst rank = iota
	rankNew
	rankUpstream
)

// rank returns the rank of the next operation of f. New work ranks first while its flow uses a small
// part of the limit, so that the started work of one entity type cannot starve the others.
func (g *Gate) rank(f *Flow, now time.Time) rank {
	if f.started.Len() > 0 {
		return rankFirst
	}
	r, reserved := rankNew, g.limit/2
	if f.fresh.head().Upstream {
		r, reserved = rankUpstream, g.limit/8
	}
	if f.policy.overloaded(now) {
		reserved = g.limit / 16
	}
	if f.active < reserved {
		return rankFirst
	}
	return r
}

// target returns the latency that the gate aims for.
func (g *Gate) target(now time.Time) time.Duration {
	if g.wasFast && g.policy.overloaded(now) && (g.slow == nil || !g.slow.slowness.detected) {
		return overloadTarget
	}
	return latencyTarget
}

// adapt moves the limit one step toward the concurrency at which, by Little's law,
// operations would take the target latency. One step per operation lets the limit
// double in a round trip, and keeps outliers from having much effect.
func (g *Gate) adapt(t Ticket, took, target time.Duration) {
	g.latency.Add(took)
	g.interval.Add(took / time.Duration(max(t.active, 1)))
	g.wasFast = g.wasFast || took <= overloadTarget/2
	ideal := float64(t.active) * float64(target) / float64(max(took, 1))
	switch {
	case took > target && float64(g.limit) > ideal:
		g.limit = max(min(g.limit, g.active)-1, minLimit)
	case took <= target && len(g.backlogged) > 0 && float64(g.limit) < ideal+1:
		// Rounding up favors small limits, so the nodes that share a store converge on equal shares.
		g.limit++
	}
}
