package sharding

import (
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// finishingPercent is the share of Config.DrainTimeout that is reserved for running handlers. With the default timeout,
// it covers a handler of 4 s.
const finishingPercent = 85

// startsCalls reports whether the entities may start their queued calls.
func (h *host) startsCalls() bool {
	return !h.returnQueued.Load() && !h.finishing.Load() && h.valid.Load()
}

// shouldReturnBacklog reports whether a stopping shard should leave its queued calls to the next owner. A command that
// is still running at the deadline is canceled, and its failure can reset the state that the move was meant to transfer.
// The slot's lock is held.
func (h *host) shouldReturnBacklog(now time.Time) bool {
	s := h.slot
	regions := s.region.regions
	if !s.region.def.transfersState() || h.deadline.Sub(now) > regions.cfg.DrainTimeout/100*finishingPercent {
		return false
	}

	return s.row.State == placement.Moving && !regions.closing.Load() && s.region.hasSuccessor()
}

// mayStartCall reports whether the entity may start its next call, c, instead of returning it.
//
// A returned ask waits for the move, which waits for the running handlers. One of them may depend on that ask, even
// through other nodes or moving shards. While such a handler waits, the entity therefore continues up to its last ask.
func (e *entity) mayStartCall(c *call) bool {
	h, b := e.host, e.backlog.Load()
	starts := h.startsCalls()
	if b == nil || b.lastAsk.Load() == nil {
		return starts
	}

	starts = starts || (h.earlyAsks.Load() > 0 && !h.returnQueued.Load() && h.valid.Load())
	if starts {
		b.lastAsk.CompareAndSwap(c, nil)
	} else {
		b.lastAsk.Store(nil) // later calls must not overtake this one
	}
	return starts
}

// recordQueuedAsk updates backlog.lastAsk for a call that is about to be queued. The slot's lock is held.
func (e *entity) recordQueuedAsk(c *call) {
	if b := e.backlog.Load(); b != nil && !c.isTell() && e.host.slot.region.def.transfersState() {
		b.lastAsk.Store(c)
	}
}

// findAskCounter returns the host.earlyAsks in which an ask from this origin counts, or nil.
func (o *origin) findAskCounter() *atomic.Int32 {
	if o.run == nil {
		return nil
	}

	e := o.run.entity
	if !e.host.slot.region.def.transfersState() || e.host.finishing.Load() || e.currentRun.Load() != o.run {
		return nil
	}
	return &e.host.earlyAsks
}
