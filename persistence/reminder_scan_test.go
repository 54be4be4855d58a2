package persistence_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// readCounter counts the reads of one entity, and those among them that name the entity's shard.
type readCounter struct {
	*memory.Store

	id         string
	all, owned atomic.Int64
}

func (s *readCounter) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	if st.ID == s.id {
		if s.all.Add(1); st.Index == theShard.Shard {
			s.owned.Add(1)
		}
	}
	return s.Store.Read(ctx, st, after, limit)
}

// On DynamoDB, a read from a claimed shard writes a marker, so the scan would write to every entity.
func TestReminderScanDoesNotClaimEntities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), &readCounter{Store: memory.New(), id: "idle"}
		c, nodes := newCluster(t, o, store, store)
		c.assign(nodes[0])
		o.mustRemindIn(t, nodes[0], store.id, time.Second)
		pass(10 * time.Minute)
		store.all.Store(0)
		store.owned.Store(0)
		c.move(nodes[1])
		pass(10 * time.Minute)
		if store.all.Load() == 0 || store.owned.Load() != 0 {
			t.Errorf("got %d reads, %d of them as the owner; want some, and none as the owner", store.all.Load(), store.owned.Load())
		}
	})
}
