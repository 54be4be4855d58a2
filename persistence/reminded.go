package persistence

import (
	"iter"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// Reminded lists the entities that have reminders in one node's shards. It yields each
// entity's ID and the time of its earliest reminder. bound must be the value that
// [Bindable].BindStore returned for that node.
//
// A node reads the reminders of a newly acquired shard in the background, so that shard's
// entities may be missing at first.
//
// Deprecated: Internal to Holdfast. Declare reminders with [Remind], and the node runs them.
func Reminded(bound sharding.Entity) iter.Seq2[string, time.Time] {
	b, _ := bound.(boundEntity)
	return func(yield func(string, time.Time) bool) {
		if b.b == nil || b.b.reminders == nil {
			return
		}
		for id, due := range b.b.reminders.all() {
			if !yield(id, time.UnixMilli(due)) {
				return
			}
		}
	}
}

// all returns the entries of all indexes, one shard after the other.
func (r *reminders) all() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		r.mu.Lock()
		shards := make([]*index, 0, len(r.shards))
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
func (x *index) appendTo(out []remindedEntity) []remindedEntity {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, e := range x.entries {
		if e.due != never {
			out = append(out, remindedEntity{id, e.due})
		}
	}
	return out
}
