package sharding

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// In a shutdown, all shards of a node move concurrently. With many entities or little CPU, stopping the entities and sending
// their states can take longer than a move allows. The moves of in-memory states then continue while any of them makes progress.

const (
	// transferStall is how long an extended move continues after the node's last progress.
	transferStall = 5 * time.Second
	// releaseReserve is the time that an extended move leaves for the release of its shard.
	releaseReserve = time.Second
)

// transferExtension is the state of a shutdown's transfers.
type transferExtension struct {
	start, deadline time.Time
	// progress is the time from start until an entity last stopped, or the next owner last acknowledged states.
	progress atomic.Int64
}

// ExtendTransfers lets the moves of in-memory states continue until the deadline, as long as they make progress.
// A node calls it when it starts to shut down.
func (r *Regions) ExtendTransfers(deadline time.Time) {
	r.moves.extension.Store(&transferExtension{start: time.Now(), deadline: deadline.Add(-releaseReserve)})
}

// MoveExtension returns how much longer than usual this node may take to release a moving shard. The leader must
// learn it, because it would otherwise revoke the node's session.
func (r *Regions) MoveExtension() time.Duration {
	if x := r.moves.extension.Load(); x != nil {
		return time.Duration(x.progress.Load())
	}
	return 0
}

func (h *host) recordTransferProgress() {
	region := h.slot.region
	if x := region.regions.moves.extension.Load(); x != nil && region.def.inMemory {
		x.progress.Store(int64(time.Since(x.start)))
	}
}

// isTransferExtended reports whether a stopping shard may exceed the time limits of its move. The slot's lock is held.
func (h *host) isTransferExtended() bool {
	s := h.slot
	x := s.region.regions.moves.extension.Load()
	if x == nil || !s.region.def.transfersState() || s.row.State != placement.Moving || !h.valid.Load() || s.region.regions.closing.Load() {
		return false
	}

	stalls := x.start.Add(time.Duration(x.progress.Load()) + transferStall)
	return time.Now().Before(earlier(stalls, x.deadline))
}

// reportUntransferred logs how many states of each type have not reached another node. It is called when the Regions have
// stopped, because the earlier warnings are rate-limited, and the node's metrics may not be read again.
func (r *Regions) reportUntransferred(ctx context.Context) {
	for _, region := range r.byType {
		if !region.def.transfersState() {
			continue
		}

		// A shard that is still stopping has run out of time.
		for s := range region.allocatedSlots() {
			s.mu.Lock()
			if h := s.host; h != nil && h.state == hostStopping {
				h.dropUnsent(errTransferLate)
				h.loseAbandoned()
			}
			s.unlock()
		}

		if n := region.losses[lossUntransferred].count.Load(); n > 0 {
			r.cfg.Logger.WarnContext(ctx, "the node has lost in-memory states that should have moved",
				slog.String("entity_type", region.def.Name), slog.Uint64("lost_since_start", n))
		}
	}
}
