package reminders

import (
	"context"
	"iter"
)

// All returns the ID and the due time of each entity that has a reminder, grouped by shard.
func (r *Scheduler) All() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		r.mu.Lock()
		shards := make([]*Index, 0, len(r.shards))
		for _, x := range r.shards {
			shards = append(shards, x)
		}
		r.mu.Unlock()
		var entries []remindedEntity // of one shard, in memory that the next one uses again
		for _, x := range shards {
			entries = x.appendTo(entries[:0])
			for _, e := range entries {
				if !yield(e.id, e.due) {
					return
				}
			}
		}
	}
}

type remindedEntity struct {
	id  string
	due int64
}

// appendTo appends the time of each entity's first reminder.
func (x *Index) appendTo(out []remindedEntity) []remindedEntity {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, e := range x.entries {
		if e.due != Never {
			out = append(out, remindedEntity{id, e.due})
		}
	}
	return out
}

// First returns the index of the first shard, or nil if another node owns that shard.
func (r *Scheduler) First() *Index {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shards[0]
}

// ReceivedFirst returns a channel that receives a value after the node has become the owner of the first shard.
func (r *Scheduler) ReceivedFirst() <-chan struct{} { return r.received }

// Stored returns a copy of a shard's stored index, without fencing its owner.
func (r *Scheduler) Stored(ctx context.Context, shard int) (Dues, error) {
	stored := Dues{}
	err := r.logs.Read(ctx, shard, stored)
	return stored, err
}

// Shards returns the type's number of shards.
func (r *Scheduler) Shards() int { return r.cfg.Shards }
