package sharding

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/sharding/placement"
)

// seriesGap separates two series of moves. Within a series, the leader starts a move as soon as another has finished.
const seriesGap = time.Second

// moveDeadlines limits the waits of all moves of a node.
type moveDeadlines struct {
	// shutdown is when a node that shuts down must have moved its shards, and otherwise nil.
	shutdown atomic.Pointer[time.Time]
	// seriesStart is when the current series of moves has started, as the time since Regions.began on the awake clock.
	seriesStart atomic.Int64
	// lastChange is when any shard's row has last changed. Only the goroutine that updates the table uses it.
	lastChange time.Time
}

// idleTimeout returns how long a move waits for its shard to become idle.
func (c *Config) idleTimeout() time.Duration { return min(c.BarrierTimeout, c.DrainTimeout) }

// moveTime returns how long after its start a move cancels all remaining work.
func (c *Config) moveTime() time.Duration { return c.BarrierTimeout + c.DrainTimeout + c.StopTimeout }

// moveLimit returns when the shard's move cancels all remaining work. The slot's lock is held.
func (h *host) moveLimit() time.Time {
	return h.stopStartedAt.Add(h.slot.region.regions.cfg.moveTime())
}

// finishMovesBy implements handover.Regions.FinishMovesBy.
func (r *Regions) finishMovesBy(deadline time.Time) { r.moves.shutdown.Store(&deadline) }

// trackSeries detects the start of a series of moves in a change of the table. A change of the members always starts one.
func (r *Regions) trackSeries(members int, shards []placement.Change) {
	now := r.awake.now()
	isMove := func(c placement.Change) bool { return c.Row.State == placement.Moving }
	if members > 0 || (now.Sub(r.moves.lastChange) > seriesGap && slices.ContainsFunc(shards, isMove)) {
		r.moves.seriesStart.Store(int64(now.Sub(r.began)))
	}
	if len(shards) > 0 {
		r.moves.lastChange = now
	}
}

// mayAwaitIdle reports whether a move that has waited for the given time may keep waiting for its shard to become idle.
func (r *Regions) mayAwaitIdle(waited time.Duration) bool {
	limit := r.cfg.idleTimeout()
	if deadline := r.moves.shutdown.Load(); deadline != nil {
		return waited < limit && time.Until(*deadline) > r.cfg.moveTime()
	}

	// Outside a shutdown, only a few shards move at a time. The moves of a series share one deadline, because their waits
	// would otherwise add up, and keep a new node from relieving an overloaded cluster.
	return waited < limit && r.awake.now().Sub(r.began) < time.Duration(r.moves.seriesStart.Load())+limit+seriesGap
}

// recordCallStart must be called before a call starts.
func (h *host) recordCallStart() {
	if h.graceEnds.Load() != nil {
		regions := h.slot.region.regions
		h.graceEnds.Store(new(regions.awake.now().Add(regions.cfg.StopTimeout)))
	}
}

// hasRecentCall reports whether a moving shard has started a call too recently to cancel it. The slot's lock is held.
func (h *host) hasRecentCall(now time.Time) bool {
	ends := h.graceEnds.Load()
	return ends != nil && now.Before(earlier(*ends, h.moveLimit()))
}

// mayAwaitRecord reports whether a stopping shard has time to write its record of remembered entities. A store outage must
// not make a move miss the deadline of a shutdown. The slot's lock is held.
func (h *host) mayAwaitRecord(now time.Time) bool {
	regions := h.slot.region.regions
	if deadline := regions.moves.shutdown.Load(); deadline != nil && h.slot.moving && time.Until(*deadline) < regions.cfg.StopTimeout {
		return false
	}
	return h.ctx.Err() == nil && (now.Before(h.deadline) || h.hasRecentCall(now))
}
