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
// Internal to Holdfast: it can change in any release.
func Reminded(bound sharding.Entity) iter.Seq2[string, time.Time] {
	b, _ := bound.(boundEntity)
	return func(yield func(string, time.Time) bool) {
		if b.typ == nil || b.typ.reminders == nil {
			return
		}
		for id, due := range b.typ.reminders.All() {
			if !yield(id, time.UnixMilli(due)) {
				return
			}
		}
	}
}
