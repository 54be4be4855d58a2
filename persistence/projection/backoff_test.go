package projection_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// unreadableSlice fails the reads of slice 0 while down is set.
type unreadableSlice struct {
	journal.Journal

	down     atomic.Bool
	failures atomic.Int64
}

func (u *unreadableSlice) Tail(ctx context.Context, s journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	if s.Index == 0 && u.down.Load() {
		u.failures.Add(1)
		return journal.TailPage{}, journal.ErrUnavailable
	}
	return u.Journal.Tail(ctx, s, after, limit)
}

func followUnreadableSlice(t *testing.T) (*polled, *unreadableSlice) {
	p := &polled{ledger: newLedger(t, memory.New())}
	store := &unreadableSlice{Journal: p.ledger.store}
	p.follow(t, store, nil)
	time.Sleep(10 * time.Second)
	return p, store
}

// The first event after an outage is handled promptly, even if a late notification has arrived during the outage.
func TestNewEventEndsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, store := followUnreadableSlice(t)
		for round := range 8 {
			store.down.Store(true)
			time.Sleep(3 * time.Second)
			if round%2 == 1 {
				p.shared.Bell.Ring(journal.Slice{Type: "account"})
			}
			time.Sleep(37 * time.Second)

			store.down.Store(false)
			p.write(0, true)
			p.wantWithin("the first event after the outage", projection.DefaultRetryFrom)
			time.Sleep(10 * time.Second)
		}
	})
}

// Events do not defeat the backoff while the journal accepts writes but the slice keeps failing.
func TestBackoffGrowsDespiteEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, store := followUnreadableSlice(t)
		store.down.Store(true)
		for range 600 {
			p.write(0, true)
			time.Sleep(500 * time.Millisecond)
		}
		if got := store.failures.Load(); got < 10 || got > 20 {
			t.Errorf("got %d attempts in five minutes, want 10 to 20", got)
		}
	})
}
