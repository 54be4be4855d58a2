package persistence_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// erasing is a faulty store that can do what the one below it can.
type erasing struct{ *faulty }

func (e erasing) Unwrap() journal.Journal { return e.Journal }

// bounded has no room for a snapshot beside the events of a command.
type bounded struct{ erasing }

func (bounded) MaxAppend() int { return 120 }

// A store may write a snapshot long after it has given up the answer. By then the entity may be erased without a
// new event, so that the number of its last event is still the one that the write expects.
func TestLateSnapshotDoesNotBringErasedEntityBack(t *testing.T) {
	var late func() []journal.Result
	lose := func(_ context.Context, call func() []journal.Result) []journal.Result {
		late = call
		return []journal.Result{{Err: journal.ErrUnknown}}
	}
	for _, tt := range []struct {
		name string
		// store returns the entity's store.
		store func(*faulty) journal.Journal
		// play stores an entity whose snapshot is in doubt.
		play func(p people, n *node, store *faulty)
	}{
		{"as the entity left memory", func(f *faulty) journal.Journal { return erasing{f} }, func(p people, n *node, store *faulty) {
			shardtest.MustAsk(t.Context(), t, p.move, n, "a", secret)
			store.fault = lose
			n.live["a"].Stop(t.Context())
			n.passivate("a")
		}},
		{"after the events of a command", func(f *faulty) journal.Journal { return bounded{erasing{f}} }, func(p people, n *node, store *faulty) {
			long := secret + strings.Repeat("x", 30)
			for range 2 {
				shardtest.MustAsk(t.Context(), t, p.move, n, "a", long)
			}
			store.fault = func(_ context.Context, call func() []journal.Result) []journal.Result {
				store.fault = lose
				return call()
			}
			shardtest.MustAsk(t.Context(), t, p.move, n, "a", long)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			late = nil
			p, mem := newPeople(0), memory.New()
			p.SnapshotAtStop = 1
			store := &faulty{Journal: mem}
			n := newNode(t, "node-1", p, tt.store(store), 1)
			tt.play(p, n, store)
			if late == nil {
				t.Fatal("no snapshot was stored on its own")
			}

			shardtest.MustAsk(t.Context(), t, p.clear, n, "a", struct{}{})
			r := late()
			snap, _, err := mem.Snapshot(t.Context(), journal.Stream{Shard: journal.Shard{Type: "person", Index: n.shard("a")}, ID: "a"})
			if err != nil || strings.Contains(string(snap.Payload), secret) {
				t.Errorf("the late write: got %v, and the store has %q, %v", r[0], snap.Payload, err)
			}
			if got := shardtest.MustAsk(t.Context(), t, p.move, n, "a", "b"); got != fmt.Sprint("b ", 1) {
				t.Errorf("got %q, want the first move of a new history", got)
			}
		})
	}
}

// slowErasing is a slow store that can do what the one below it can.
type slowErasing struct{ *slow }

func (s slowErasing) Unwrap() journal.Journal { return s.Journal }

// A replay's snapshot that arrives late does not restore an erased entity.
func TestLateReplaySnapshotAfterErase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newPeople(0), memory.New()
		p.Shards = 1
		write := claimed(t, mem, journal.Shard{Type: "person"}, 0)
		events := make([]journal.Event, journal.MaxPage)
		for i := range events {
			events[i] = journal.Event{Type: "event", Version: 1, Payload: []byte(`{"Email":"` + secret + `"}`)}
		}

		for page := range uint64(2) {
			write("a", journal.Append{Expected: page * journal.MaxPage, Events: events})
		}
		var late func() []journal.Result
		store := &faulty{Journal: slowErasing{&slow{Journal: mem, page: time.Minute}}}
		store.fault = func(_ context.Context, call func() []journal.Result) []journal.Result {
			store.fault = func(_ context.Context, call func() []journal.Result) []journal.Result {
				late = call
				return []journal.Result{{Err: journal.ErrUnknown}}
			}
			return call() // is refused, and tells the number of the last event
		}
		n := newNode(t, "node-1", p, erasing{store}, 1)
		shardtest.MustAsk(within(t, time.Hour), t, p.clear, n, "a", struct{}{})
		if late == nil {
			t.Fatal("no snapshot was stored during the replay")
		}

		r := late()
		snap, _, err := mem.Snapshot(t.Context(), journal.Stream{Shard: journal.Shard{Type: "person"}, ID: "a"})
		if err != nil || strings.Contains(string(snap.Payload), secret) {
			t.Errorf("the late write: got %v, and the store has %q, %v", r[0], snap.Payload, err)
		}
	})
}
