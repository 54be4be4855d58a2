package sharding

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

// A lossReason describes why an in-memory entity has lost its state; see TypeStats.StatesLost.
type lossReason uint8

const (
	lossPassivated lossReason = iota
	lossMoved
	lossShutdown
	// The remaining reasons are unexpected, and are logged.
	lossFailed
	lossUntransferred
	lossUnreadable
	lossRevoked
	lossReasons
)

func (r lossReason) String() string {
	return [lossReasons]string{"passivated", "moved", "shutdown", "failed", "untransferred", "unreadable", "revoked"}[r]
}

// lossLogInterval limits the warnings for one entity type and reason.
const lossLogInterval = 10 * time.Second

var errRevoked = errors.New("the shard was stopped without a graceful move")

// losses counts the lost states of one entity type, by reason.
type losses [lossReasons]struct {
	count atomic.Uint64
	// nextLog is the earliest time for the next warning, in nanoseconds since the Regions were created.
	nextLog atomic.Int64
}

// statesLost returns TypeStats.StatesLost.
func (r *region) statesLost() map[string]uint64 {
	if !r.def.inMemory {
		return nil
	}
	out := make(map[string]uint64, lossReasons)
	for reason := range lossReasons {
		out[reason.String()] = r.losses[reason].count.Load()
	}
	return out
}

// loseStates records the loss of n states. id identifies one of their entities. The slot's lock is held.
func (s *slot) loseStates(n int, id string, reason lossReason, cause error) {
	r := s.region
	if reason == lossUntransferred || reason == lossUnreadable {
		r.stats.untransferred.Add(uint64(n))
	}
	if !r.def.inMemory || n == 0 {
		return
	}

	l := &r.losses[reason]
	total := l.count.Add(uint64(n))
	now, next := time.Since(r.regions.began), l.nextLog.Load()
	if reason < lossFailed || int64(now) < next || !l.nextLog.CompareAndSwap(next, int64(now+lossLogInterval)) {
		return
	}

	s.afterUnlock(func() {
		r.regions.cfg.Logger.Warn("an in-memory entity has lost its state", slog.String("entity_type", r.def.Name), slog.String("entity_id", id),
			slog.String("reason", reason.String()), slog.Uint64("lost_so_far", total), slog.Any("error", cause))
	})
}

// loseState records the loss of an in-memory entity's state, unless its shard has abandoned and counted it.
func (e *entity) loseState(reason lossReason, cause error) {
	s := e.host.slot
	if !s.region.def.inMemory {
		return
	}
	s.mu.Lock()
	defer s.unlock()
	if e.host.state != hostStopped {
		s.loseStates(1, e.id, reason, cause)
	}
}

// stopLossReason returns the reason for a state that the stopping shard does not send to another node. The slot's lock
// is held.
func (h *host) stopLossReason() (lossReason, error) {
	switch s := h.slot; {
	case s.region.regions.closing.Load() && !s.moving:
		return lossShutdown, nil
	case !h.valid.Load() || !s.moving:
		return lossRevoked, errRevoked
	case s.region.def.Handoff == HandoffTransfer:
		return lossUntransferred, errNoNextOwner
	}
	return lossMoved, nil
}

// loseAbandoned records the states of the entities that did not stop in time. The slot's lock is held.
func (h *host) loseAbandoned() {
	s := h.slot
	if !s.region.def.inMemory {
		return
	}
	reason, _ := h.stopLossReason()
	for id, e := range h.entities {
		if run := e.currentRun.Load(); run == nil || run.def != s.region.regions.startMethod { // otherwise it has no state yet
			s.loseStates(1, id, reason, errAbandoned)
		}
	}
}
