package sharding

import "github.com/holdfast-go/holdfast/internal/protocol/placement"

// continueHost keeps the in-memory entities of a shard in a new generation, if the table proves that no other node has
// owned the shard since they started. It only renames the assignment, so for the entities and their calls, the change
// of generation is like a session that was renewed late.
func (r *region) continueHost(shard int, row placement.Shard, t TableView) {
	// Background work may have reacted to the loss of the session. Package protoactor stops its actors, for example.
	s := r.slots[shard].Load()
	if s == nil || !r.def.inMemory || r.def.Background != nil || t.Predecessor == 0 {
		return
	}
	s.mu.Lock()
	defer s.unlock()

	h := s.host
	if h == nil || h.state != hostAccepting || !h.valid.Load() || h.generation != t.Predecessor || !row.Continues(s.row) {
		return
	}

	// Otherwise the route would stay closed until these calls have finished, and a deferred reply may never finish.
	for c := s.inFlight.head; c != nil; c = c.next {
		if c.generation == h.generation && c.epoch == h.epoch {
			c.generation = t.Generation
			c.epoch = row.Epoch
		}
	}
	if s.to.local == h {
		s.to.generation = t.Generation
		s.to.epoch = row.Epoch
	}

	h.generation = t.Generation
	h.epoch = row.Epoch
	s.movedTo = 0 // epochs of different generations are not comparable
	s.update(row, t.Generation)
	s.checkTransfers()
	s.ensureScheduled()
}
