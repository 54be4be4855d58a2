package sharding

import (
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// The caller of each method in this file holds the slot's lock.

// followMove keeps the route to the old owner of a moving shard open until that owner replies to a notice.
func (s *slot) followMove() {
	s.follows = true
	if s.region.def.Handoff == HandoffDrop || (!s.ownedLocally() && !s.postNotice()) {
		s.stopFollowing()
	}
}

// postNotice sends a wire.RequestNotice to the owner, and reports whether it has succeeded.
func (s *slot) postNotice() bool {
	regions := s.region.regions
	generation, epoch := s.generation, s.row.Epoch
	lane, ok := regions.lane(s.row.Owner)
	return ok && lane.Post(remote.Post{
		Service:  service,
		Payload:  wire.AppendShardRequest(nil, wire.RequestNotice, s.region.def.Name, s.shard, generation, epoch),
		Deadline: time.Now().Add(regions.cfg.idleTimeout()),
		Order:    s.laneOrder(),
		Done: func([]byte, error) {
			s.mu.Lock()
			defer s.unlock()
			if !s.isStale(epoch, generation) {
				s.stopFollowing()
			}
		},
	}) == nil
}

// stopFollowing closes the route of a moving shard, and sends the barrier behind this node's last call.
func (s *slot) stopFollowing() {
	if !s.follows || s.row.State != placement.Moving {
		return
	}

	s.follows = false
	s.open = false
	if !s.ownedLocally() {
		s.postBarrier()
		for c := s.buf.head; c != nil; c = c.next {
			s.askAboutCycle(c)
		}
	}
	s.ensureScheduled()
}

// ownerTakesCalls reports whether this node may send calls to the owner in the table.
func (s *slot) ownerTakesCalls() bool {
	return s.row.State == placement.Running || (s.row.State == placement.Moving && s.follows)
}
