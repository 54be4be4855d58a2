package reminders

import (
	"context"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// hookedStore calls its functions, unless they are nil, before it reads or writes an index.
type hookedStore struct {
	*memory.Store

	onRead, onAppend func()
}

func (s *hookedStore) Snapshot(ctx context.Context, stream journal.Stream) (journal.Snapshot, bool, error) {
	if s.onRead != nil {
		s.onRead()
	}
	return s.Store.Snapshot(ctx, stream)
}

func (s *hookedStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if s.onAppend != nil {
		s.onAppend()
	}
	return s.Store.Append(ctx, batch)
}

func dropAll(r *Scheduler) { (&firing{Scheduler: r}).dropUnhosted(nil) }

func newActivation() *sharding.Activation {
	return &sharding.Activation{ID: "a", Assignment: &sharding.Assignment{Type: "x", Shards: 4, Generation: 1, Epoch: 1, Node: "node"}}
}

// An entity may still be recording a reminder after its node has lost the shard. On a slow store, the scheduler then
// drops the index during every read.
func TestLostShardIsReadOnce(t *testing.T) {
	store := &hookedStore{Store: memory.New()}
	r, reads := remindersOf(store), 0
	store.onRead = func() {
		reads++
		if reads < 100 {
			dropAll(r)
		}
	}

	if err := r.RecordDue(t.Context(), newActivation(), 1000, false); err != nil || reads != 1 {
		t.Errorf("got %v after %d reads of the index, want nil after one", err, reads)
	}
	if stored, err := r.Stored(t.Context(), 0); err != nil || stored["a"] != 1000 {
		t.Errorf("got the stored index %v, %v, want the reminder at 1000", stored, err)
	}
}

// If the index is replaced during a write, as after a brief loss of the session, its replacement gets the reminder too.
func TestReplacedIndexGetsReminder(t *testing.T) {
	store := &hookedStore{Store: memory.New()}
	r, a := remindersOf(store), newActivation()
	store.onAppend = func() {
		store.onAppend = nil
		dropAll(r)
		if err := r.Index(a).load(t.Context(), a.Node); err != nil {
			t.Error(err)
		}
	}

	// The call may fail, because the replacement's write can conflict with the first one.
	err := r.RecordDue(t.Context(), a, 1000, false)
	if due, _ := r.Index(a).startDue(1000, 1, nil); len(due) != 1 {
		t.Errorf("got %v, and the due entities %v, want a", err, due)
	}
}
