package persistence_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// slow is a store that takes its time for each page.
type slow struct {
	journal.Journal
	page time.Duration

	mu      sync.Mutex
	pages   []uint64 // after which event each page began
	hangs   bool
	refuses int // how many pages fail before one is read
}

func (s *slow) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.mu.Lock()
	s.pages = append(s.pages, after)
	page, refused := s.page, s.refuses > 0
	if s.hangs {
		page = time.Hour
	}

	s.refuses--
	s.mu.Unlock()
	timer := time.NewTimer(page)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		refused = true
	}

	if refused {
		return journal.Page{}, fmt.Errorf("%w: it is slow", journal.ErrUnavailable)
	}
	return s.Journal.Read(ctx, st, after, limit)
}

func (s *slow) read() (pages int, first uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pages) == 0 {
		return 0, 0
	}
	return len(s.pages), s.pages[0]
}

// aged is a store in which account "a" has had a deposit of 1 so many times.
func aged(t *testing.T, events int) *memory.Store {
	t.Helper()
	store := memory.New()
	write := claimed(t, store, journal.Shard{Type: "account"}, 0)
	batch := make([]journal.Event, 1000)
	for i := range batch {
		batch[i] = journal.Event{Type: "event", Version: 1, Payload: []byte(`{"Amount":1}`)}
	}
	for n := 0; n < events; n += len(batch) {
		write("a", journal.Append{Expected: uint64(n), Events: batch})
	}
	return store
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestLongHistoryOutlastsStartTimeout(t *testing.T) {
	slowtest.Skip(t)
	for _, snapshots := range []int{0, -1} {
		synctest.Test(t, func(t *testing.T) {
			const events = 50_000
			b := oneShardBank()
			b.accounts.SnapshotEvery = snapshots
			store := &slow{Journal: aged(t, events), page: 2 * time.Second} // 100 s in all
			c, nodes := newCluster(t, b.accounts, store)
			c.assign(nodes[0])
			_, err := b.balance.Ask(within(t, 5*time.Second), nodes[0], "a", struct{}{})
			wantCode(t, err, sharding.Unavailable)
			if !contains(err, "still starting", "up to event") || sharding.MayHaveRun(err) {
				t.Errorf("got %v, want it to say how far the replay is", err)
			}

			got, err := b.balance.Ask(within(t, 3*time.Minute), nodes[0], "a", struct{}{})
			if pages, _ := store.read(); err != nil || got.Balance != events || pages > events/1000+2 {
				t.Errorf("got %+v %v after %d pages, want %d, each page once", got, err, pages, events)
			}
			if _, ok, err := store.Snapshot(t.Context(), journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}); err != nil || ok != (snapshots == 0) {
				t.Errorf("got a snapshot: %v %v, want one if the type has them", ok, err)
			}
		})
	}
}

func TestReplayContinuesAtNextOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 50_000
		b, mem := oneShardBank(), aged(t, events)
		first, second := &slow{Journal: mem, page: 2 * time.Second}, &slow{Journal: mem}
		c, nodes := newCluster(t, b.accounts, first, second)
		c.assign(nodes[0])
		_, err := b.balance.Ask(within(t, 50*time.Second), nodes[0], "a", struct{}{})
		wantCode(t, err, sharding.Unavailable)
		c.drop(nodes[0]) // as when it dies
		c.assign(nodes[1])
		got, err := b.balance.Ask(within(t, time.Minute), nodes[1], "a", struct{}{})
		if _, from := second.read(); err != nil || got.Balance != events || from < events/3 {
			t.Errorf("got %+v %v, read from event %d on; want %d, from where the first owner was some seconds before", got, err, from, events)
		}
	})
}

func TestReplaySurvivesBriefStoreFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := oneShardBank()
		store := &slow{Journal: aged(t, 20_000), page: time.Second}
		c, nodes := newCluster(t, b.accounts, store)
		c.assign(nodes[0])
		_, err := b.balance.Ask(within(t, 5*time.Second), nodes[0], "a", struct{}{})
		wantCode(t, err, sharding.Unavailable)
		store.mu.Lock()
		store.refuses = 3
		store.mu.Unlock()
		if got, err := b.balance.Ask(within(t, time.Minute), nodes[0], "a", struct{}{}); err != nil || got.Balance != 20_000 {
			t.Errorf("got %+v %v, want 20000", got, err)
		}
	})
}

func TestHangingStoreFailsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := oneShardBank()
		store := &slow{Journal: aged(t, 20_000), page: time.Second}
		c, nodes := newCluster(t, b.accounts, store)
		c.assign(nodes[0])
		_, err := b.balance.Ask(within(t, 5*time.Second), nodes[0], "a", struct{}{})
		wantCode(t, err, sharding.Unavailable)
		store.mu.Lock()
		store.hangs = true
		store.mu.Unlock()

		_, err = b.balance.Ask(within(t, 2*time.Minute), nodes[0], "a", struct{}{})
		if sharding.MayHaveRun(err) && sharding.CodeOf(err) != sharding.Timeout {
			t.Errorf("got %v, want the start to end", err)
		}
		store.mu.Lock()
		store.hangs = false
		store.mu.Unlock()
		if got, err := b.balance.Ask(within(t, 2*time.Minute), nodes[0], "a", struct{}{}); err != nil || got.Balance != 20_000 {
			t.Errorf("got %+v %v, want 20000 when the store answers again", got, err)
		}
	})
}
