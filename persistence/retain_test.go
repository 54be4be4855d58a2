package persistence_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestKeepEventsDeletesSnapshottedEvents(t *testing.T) {
	p, store := newPeople(0), memory.New()
	p.KeepEvents, p.SnapshotEvery = time.Hour, 10
	now := time.Now()
	n := newNodeWith(t, "node-1", p, store, 1, persistence.BindOptions{Now: func() time.Time { return now }})
	st := journal.Stream{Shard: journal.Shard{Type: "person", Index: n.shard("a")}, ID: "a"}
	kept := func() (forgotten uint64, events int) {
		t.Helper()
		page, err := store.Read(t.Context(), st, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		return page.Forgotten, len(page.Events)
	}
	for i := range 35 { // four an hour
		if got, err := p.move.Ask(t.Context(), n, "a", "x"); err != nil || got != fmt.Sprint("x ", i+1) {
			t.Fatalf("got %q, %v, want x %d", got, err, i+1)
		}
		now = now.Add(15 * time.Minute)
	}

	// The last snapshot came with event 30; 26 to 29 were an hour old or less then.
	if forgotten, events := kept(); forgotten != 25 || events != 10 {
		t.Errorf("got %d forgotten and %d events, want 25 and 10", forgotten, events)
	}
	n.passivate("a")
	if got, err := p.move.Ask(t.Context(), n, "a", "x"); err != nil || got != "x 36" {
		t.Errorf("after a start from the snapshot: got %q, %v, want x 36", got, err)
	}

	_, err := newPeople(1).Load(t.Context(), store, "a")
	if err == nil || !strings.Contains(err.Error(), "has another SnapshotVersion") {
		t.Errorf("another SnapshotVersion: got %v, want that it is refused", err)
	}
}

func TestKeepEventsAppliesAfterErase(t *testing.T) {
	p, store := newPeople(0), memory.New()
	p.KeepEvents, p.SnapshotEvery = time.Hour, 5
	now := time.Now()
	n := newNodeWith(t, "node-1", p, store, 1, persistence.BindOptions{Now: func() time.Time { return now }})
	for range 3 {
		shardtest.MustAsk(t.Context(), t, p.move, n, "a", secret)
	}

	shardtest.MustAsk(t.Context(), t, p.erase, n, "a", struct{}{})
	for range 12 {
		now = now.Add(30 * time.Minute)
		shardtest.MustAsk(t.Context(), t, p.move, n, "a", "b")
	}
	if r, err := p.Load(t.Context(), store, "a"); err != nil || r.State.Moves != 13 {
		t.Errorf("got %+v, %v, want 13 events since", r, err)
	}
	if r, err := newPeople(1).Load(t.Context(), store, "a"); err == nil {
		t.Errorf("without the snapshot: got %+v, want that it is refused, not a part of the history", r)
	}
}

func TestKeepEventsWaitsForProjections(t *testing.T) {
	p, store, shared := newPeople(0), memory.New(), services.NewWithBell()
	p.KeepEvents, p.SnapshotEvery = time.Hour, 10
	now := time.Now()
	var first atomic.Uint64 // the first unhandled event, or 0
	first.Store(1)
	err := shared.Sweeps.Add("person", sweep.Projection{Unhandled: func(context.Context, int) iter.Seq2[*journal.Tailed, error] {
		return func(yield func(*journal.Tailed, error) bool) {
			e := journal.Tailed{ID: "a"}
			e.Seq, e.Time = first.Load(), now // the check must not depend on its time
			if e.Seq > 0 {
				yield(&e, nil)
			}
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	n := newNodeWith(t, "node-1", p, store, 1, persistence.BindOptions{Now: func() time.Time { return now }, Services: shared})
	st := journal.Stream{Shard: journal.Shard{Type: "person", Index: n.shard("a")}, ID: "a"}
	use := func(events int) (forgotten uint64) {
		t.Helper()
		for range events {
			shardtest.MustAsk(t.Context(), t, p.move, n, "a", "x")
			now = now.Add(15 * time.Minute)
		}
		page, err := store.Read(t.Context(), st, 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		return page.Forgotten
	}
	if got := use(100); got != 0 {
		t.Errorf("got %d events forgotten that the projection has not handled", got)
	}

	first.Store(0)
	if got := use(20); got < 100 {
		t.Errorf("got %d events forgotten, want at least the 100 that the projection has handled", got)
	}
}

func TestKeepEventsRespectsPreviousRelease(t *testing.T) {
	now := time.Now()
	clock := persistence.BindOptions{Now: func() time.Time { return now }}
	// pay runs payments of 1, four an hour, with a snapshot after each 10.
	pay := func(typ persistence.Bindable, m sharding.Method[int64, int64], store journal.Journal, epoch uint64, payments int) (last int64) {
		t.Helper()
		n := newNodeWith(t, fmt.Sprint("node-", epoch), typ, store, epoch, clock)
		for range payments {
			last = shardtest.MustAsk(t.Context(), t, m, n, "a", 1)
			now = now.Add(15 * time.Minute)
		}
		n.passivate("a")
		return last
	}
	forgotten := func(store journal.Journal) uint64 {
		t.Helper()
		page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}, 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		return page.Forgotten
	}
	t.Run("a state with a field more", func(t *testing.T) {
		store := memory.New()
		before, add := release1[flat]{apply: func(s flat, e paid) flat { return flat{s.Balance + e.Cents} }, total: func(s flat) int64 { return s.Balance }}.typ()
		after, count := release1[grown]{apply: func(s grown, e paid) grown { return grown{s.Balance + e.Cents, s.Payments + 1} }, total: func(s grown) int64 { return s.Payments }}.typ()
		before.KeepEvents, after.KeepEvents = time.Hour, time.Hour
		pay(after, count, store, 1, 35)
		was := forgotten(store)
		if was == 0 {
			t.Fatal("got a whole history, want a part of it to be forgotten")
		}
		if got := pay(before, add, store, 2, 35); got != 70 || forgotten(store) != was {
			t.Errorf("taken back: got %d and %d events forgotten, want 70 and %d", got, forgotten(store), was)
		}
		if got := pay(after, count, store, 3, 35); got != 105 || forgotten(store) == was {
			t.Errorf("when it is back: got %d payments and %d events forgotten, want 105 and more than %d", got, forgotten(store), was)
		}
	})
	t.Run("an event with an older version", func(t *testing.T) {
		store := memory.New()
		before, add := release1[flat]{apply: func(s flat, e paid) flat { return flat{s.Balance + e.Cents} }, total: func(s flat) int64 { return s.Balance }}.typ()
		persistence.Event[paid](before, "paid")
		after, more := release1[renamed]{apply: func(s renamed, e paid) renamed { return renamed{s.Cents + e.Cents} }, total: func(s renamed) int64 { return s.Cents }}.typ()
		persistence.EventVersion(after, "paid", 2, func(_ uint16, payload []byte) (e paid, err error) { return e, json.Unmarshal(payload, &e) })
		persistence.WriteVersion(after, "paid", 1, func(e paid) ([]byte, error) { return json.Marshal(e) })
		before.KeepEvents, after.KeepEvents = time.Hour, time.Hour
		pay(after, more, store, 1, 35)
		if got := pay(before, add, store, 2, 1); got != 36 {
			t.Errorf("taken back: got %d, want 36", got)
		}
	})
}
