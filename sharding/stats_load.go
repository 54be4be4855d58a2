package sharding

import (
	"iter"
	"maps"
	"slices"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// ShardLoad describes the load that a shard puts on its node.
type ShardLoad struct {
	// Calls is the total number of calls that the shard's entities have received since the
	// shard was assigned to this node. Subtract two readings to get a rate.
	Calls uint64
	// Entities is the number of entities in memory.
	Entities int
	// Epoch identifies the assignment that was measured.
	Epoch uint64
}

// Loads returns the load of each shard that this node hosts. It briefly takes each shard's lock.
func (r *Regions) Loads() map[ShardKey]ShardLoad {
	out := make(map[placement.Key]ShardLoad, r.Running())
	maps.Insert(out, r.SortedLoads())
	return out
}

// SortedLoads is like [Regions.Loads], but yields the shards in the order of [placement.CompareKeys].
//
// Internal to Holdfast: it can change in any release.
func (r *Regions) SortedLoads() iter.Seq2[placement.Key, ShardLoad] {
	return func(yield func(placement.Key, ShardLoad) bool) {
		var sources []loadSource
		for _, name := range slices.Sorted(maps.Keys(r.byType)) {
			sources = r.byType[name].appendLoadSources(sources[:0])
			for _, s := range sources {
				if load, hosted := s.load(); hosted && !yield(placement.Key{Type: name, Shard: s.shard}, load) {
					return
				}
			}
		}
	}
}

// loadSource is a shard that this node may host. It has either a slot, or the epoch of a running dormant shard.
type loadSource struct {
	shard int
	slot  *slot
	epoch uint64
}

func (r *region) appendLoadSources(out []loadSource) []loadSource {
	r.dormantMu.Lock()
	defer r.dormantMu.Unlock()
	for i := range r.slots {
		if s := r.slots[i].Load(); s != nil {
			out = append(out, loadSource{shard: i, slot: s})
		} else if d := &r.dormant[i]; d.running {
			out = append(out, loadSource{shard: i, epoch: d.row.Epoch})
		}
	}
	return out
}

func (s loadSource) load() (load ShardLoad, hosted bool) {
	if s.slot == nil {
		return ShardLoad{Epoch: s.epoch}, true
	}
	s.slot.mu.Lock()
	defer s.slot.unlock()
	h := s.slot.host
	if h == nil || h.state == hostStopped {
		return ShardLoad{}, false
	}
	return ShardLoad{Calls: h.calls, Entities: len(h.entities), Epoch: h.epoch}, true
}
