package sharding

import (
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// Closing a shard blocks calls that its own handlers may depend on. A moving shard therefore serves all calls until it
// is idle, for a limited time. Only then do the other nodes close their routes and send their barriers. This file has the
// owner's side, and move_route.go the senders' side.

// idleWait is the state of a host whose move waits for it to become idle. The slot's lock guards it.
type idleWait struct {
	// busy includes all entities that have queued or running calls. It is nil unless the move is waiting.
	busy map[*entity]struct{}
	// notices holds the reply functions of the nodes that have sent a wire.RequestNotice.
	notices map[member.NodeID]func([]byte, error)
	// closedBusy is set if the wait has expired before the shard became idle.
	closedBusy bool
	// hurried is set if the move has skipped the wait; see mustHurryMoves. It is constant once graceEnds is set.
	hurried bool
}

// advanceIdleWait reports whether the moving shard may close. The slot's lock is held.
func (h *host) advanceIdleWait(now time.Time) bool {
	region := h.slot.region
	if h.stopStartedAt.IsZero() {
		h.stopStartedAt = now
		h.hurried = region.mustHurryMoves(now)
		if region.def.Handoff == HandoffDrop || h.hurried {
			return true
		}

		h.busy = map[*entity]struct{}{}
		h.awaitsIdle.Store(true)
		for _, e := range h.entities {
			if e.queued.Load() > 0 {
				e.markBusy()
			}
		}
	}

	if h.closeIfIdle() {
		return true
	}
	h.closedBusy = !region.regions.mayAwaitIdle(now.Sub(h.stopStartedAt))
	return h.closedBusy
}

// closeIfIdle closes a shard that has become idle during a move, and reports whether the shard is closed to new calls.
// It is also called before a call is accepted, because a client may send its next call before notifyIdle runs. The slot's
// lock is held.
func (h *host) closeIfIdle() bool {
	if !h.awaitsIdle.Load() {
		return h.finishing.Load()
	}
	for e := range h.busy {
		if e.queued.Load() > 0 && h.entities[e.id] == e {
			return false
		}
		delete(h.busy, e)
	}

	// Calls that are already in flight must not start either, because their handlers would run in a closed shard.
	h.finishing.Store(true)
	h.endIdleWait()
	h.slot.schedule()
	return true
}

// endIdleWait stops waiting, and asks the other nodes for their barriers. The slot's lock is held.
func (h *host) endIdleWait() {
	h.awaitsIdle.Store(false)
	h.busy = nil
	for _, reply := range h.notices {
		h.slot.afterUnlock(func() { reply(wire.AppendShardReply(nil, &wire.ShardReply{}), nil) })
	}
	h.notices = nil
}

// recordNotice defers the reply to a wire.RequestNotice until the shard closes. The slot's lock is held.
func (h *host) recordNotice(m *remote.Message) {
	if h.notices == nil {
		h.notices = map[member.NodeID]func([]byte, error){}
	}
	h.notices[m.From.ID] = m.Reply
	delete(h.barriersReceived, m.From.ID) // it has sent one if its slot was dormant when the move started
}

// markBusy must be called when a call is queued. The slot's lock is held.
func (e *entity) markBusy() {
	if e.host.awaitsIdle.Load() {
		e.host.busy[e] = struct{}{}
	}
}

// notifyIdle lets a move continue if the entity has finished the shard's last call.
func (e *entity) notifyIdle() {
	if h := e.host; h.awaitsIdle.Load() && e.queued.Load() == 0 {
		h.slot.mu.Lock()
		h.closeIfIdle()
		h.slot.unlock()
	}
}

// isAwaitedBy reports whether a handler of this shard is among the local callers.
func (h *host) isAwaitedBy(by *callers) bool {
	for ; by != nil && by.run != nil; by = by.run.callers {
		if by.run.entity.host == h && by.run.def != h.slot.region.regions.stopMethod {
			return true
		}
	}
	return false
}

// warnOfCanceledCalls is called when a move cancels the running calls. They may have waited for the shard indirectly,
// which isAwaitedBy cannot detect. The slot's lock is held.
func (h *host) warnOfCanceledCalls() {
	for id, e := range h.entities {
		if e.queued.Load() > 0 {
			h.warnOfBusyMove(id)
			return
		}
	}
}

// warnOfBusyMove logs that a call to the entity is affected, if its shard was not idle when it closed. The slot's lock
// is held.
func (h *host) warnOfBusyMove(id string) {
	s, region := h.slot, h.slot.region
	now, next := time.Since(region.regions.began), region.nextBusyMoveLog.Load()
	if !h.closedBusy || int64(now) < next || !region.nextBusyMoveLog.CompareAndSwap(next, int64(now+lossLogInterval)) {
		return
	}

	s.afterUnlock(func() {
		region.regions.cfg.Logger.Warn("a moving shard was never idle, so its handlers may wait for their own move: raise Settings.Shards for more shards, or shorten slow handlers",
			slog.String("entity_type", region.def.Name), slog.String("entity_id", id), slog.String("shard", s.key().String()), slog.Int("shards", len(region.slots)))
	})
}
