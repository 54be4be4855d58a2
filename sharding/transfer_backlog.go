package sharding

import (
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding/placement"
)

// finishingPercent is the share of Config.DrainTimeout that is reserved for running handlers. With the default timeout,
// it covers a handler of 4 s.
const finishingPercent = 85

// startsCalls reports whether the entities may start their queued calls.
func (h *host) startsCalls() bool {
	return !h.cut.Load() && !h.finishing.Load() && h.valid.Load()
}

// shouldReturnBacklog reports whether a stopping shard should leave its queued calls to the next owner. A command that
// is still running at the deadline is canceled, and its failure resets the state that the move was meant to transfer.
// The slot's lock is held.
func (h *host) shouldReturnBacklog(now time.Time) bool {
	s := h.slot
	regions := s.region.regions
	if !s.region.def.transfersState() || h.deadline.Sub(now) > regions.cfg.DrainTimeout/100*finishingPercent {
		return false
	}

	hasNextOwner := s.row.State == placement.Moving && !regions.closing.Load() && s.region.hasSuccessor()
	return hasNextOwner && !h.awaitsOwnBacklog()
}

// awaitsOwnBacklog reports whether one of the shard's handlers is waiting for a call that is queued in the same shard.
// If that call were returned, it would wait for the move, which waits for the handler. The slot's lock is held.
func (h *host) awaitsOwnBacklog() bool {
	prefix := h.slot.region.def.Name + "/"
	for c := h.slot.inFlight.head; c != nil; c = c.next {
		if c.host != h || c.tell || c.callers == nil || c.state.Load() != callWaits {
			continue
		}

		for _, caller := range wire.Callers(c.callers.encode()) {
			if id, ok := strings.CutPrefix(caller, prefix); ok && h.entities[id] != nil {
				return true
			}
		}
	}
	return false
}
