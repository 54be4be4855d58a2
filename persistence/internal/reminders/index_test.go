package reminders

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/internal/shardlog"
	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func FuzzIndexSnapshot(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{record.IndexFormat})
	f.Add([]byte{record.IndexFormat, 5, 'a'})
	f.Add(encodeIndex(map[string]int64{"a": 1, "entity": Never - 1}))
	f.Fuzz(func(t *testing.T, b []byte) {
		stored, err := decodeIndex(b)
		if err != nil {
			return
		}
		again, err := decodeIndex(encodeIndex(stored))
		if err != nil || !maps.Equal(stored, again) {
			t.Errorf("got %v %v, want %v as it was read", again, err, stored)
		}
	})
}

func FuzzIndexEvent(f *testing.F) {
	for _, e := range []journal.Event{indexEvent("entity", 1), indexEvent("entity", Never-1), indexEvent("entity", Never), {Type: "other"}} {
		f.Add(e.Type, e.Version, e.Payload)
	}
	f.Fuzz(func(t *testing.T, typ string, version uint16, payload []byte) {
		stored := Dues{}
		if stored.Change(journal.Event{Type: typ, Version: version, Payload: payload}) != nil && len(stored) > 0 {
			t.Errorf("got %v of an event that is refused, want nothing", stored)
		}
		for id, due := range stored {
			again := Dues{}
			if err := again.Change(indexEvent(id, due)); err != nil || again[id] != due {
				t.Errorf("got %v %v, want %q at %d", again, err, id, due)
			}
		}
	})
}

func remindersOf(store journal.Streams) *Scheduler {
	return New(Config{Type: "x", Shards: 4, Store: store, Timeout: storeio.NewTimeout(0), Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
}

func TestEachShardHasAnIndexOfItsOwn(t *testing.T) {
	r := remindersOf(memory.New())
	for round := range 3 {
		for shard := range 4 {
			x := newIndex(r, shard, shardlog.Assignment{Generation: 1, Epoch: 1})
			if err := x.recordDue(t.Context(), "node", fmt.Sprint("entity-", shard, "-", round), int64(1000*shard+round), false); err != nil {
				t.Errorf("shard %d: got %v, want it noted", shard, err)
			}
			if n := len(x.entries); n != round+1 {
				t.Errorf("shard %d: got %d entries, want those of its own, %d", shard, n, round+1)
			}
		}
	}
}

func TestFullIndexRejectsNewEntity(t *testing.T) {
	x := newIndex(remindersOf(memory.New()), 0, shardlog.Assignment{Generation: 1, Epoch: 1})
	if err := x.load(t.Context(), "node"); err != nil {
		t.Fatal(err)
	}
	for i := range MaxIndexed {
		x.ensureEntry(string(rune(i + 1000)))
	}
	err := x.recordDue(t.Context(), "node", "one more", 1, false)
	if err == nil || len(x.entries) != MaxIndexed {
		t.Errorf("got %v and %d entries, want it refused", err, len(x.entries))
	}
}

// smallSnapshots is a store that rejects large snapshots, as DynamoDB does.
type smallSnapshots struct{ *memory.Store }

func (s smallSnapshots) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if snap := batch[0].Snapshot; snap != nil && len(snap.Payload) > 1000 {
		return []journal.Result{{Err: &journal.TooLargeError{What: "append"}}}
	}
	return s.Store.Append(ctx, batch)
}

func TestIndexCompactsAboveSnapshotLimit(t *testing.T) {
	const entities = 1200
	x, want := newIndex(remindersOf(smallSnapshots{memory.New()}), 0, shardlog.Assignment{Generation: 1, Epoch: 1}), Dues{}
	for i := range 10 * entities {
		id := fmt.Sprint(i % entities)
		want[id] = int64(1e6 - i)
		if err := x.recordDue(t.Context(), "node", id, want[id], false); err != nil {
			t.Fatal(err)
		}
	}
	got := Dues{}
	if err := x.log.Read(t.Context(), got); err != nil || !maps.Equal(got, want) || x.log.Changes() > 2*entities {
		t.Errorf("got %d entries from %d events, %v; want the %d latest times from at most twice as many events", len(got), x.log.Changes(), err, entities)
	}
}

// countedAppends counts its appends, which take 300 ms. The one with the number failing is rejected.
type countedAppends struct {
	*memory.Store

	count, failing int
}

func (s *countedAppends) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	time.Sleep(300 * time.Millisecond)
	s.count++
	if s.count == s.failing {
		return []journal.Result{{Err: journal.ErrRefused}}
	}
	return s.Store.Append(ctx, batch)
}

// Entities that wait for the index share a write. If that fails, none of them is acknowledged without another one.
func TestWaitingEntitiesShareWrite(t *testing.T) {
	for _, failing := range []int{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			store := &countedAppends{Store: memory.New(), failing: failing}
			open := func(epoch uint64) *Index {
				x := newIndex(remindersOf(store), 0, shardlog.Assignment{Generation: 1, Epoch: epoch})
				if err := x.load(t.Context(), "node"); err != nil {
					t.Fatal(err)
				}
				return x
			}

			x, errs := open(1), make([]error, 50)
			var writers sync.WaitGroup
			for i := range errs {
				writers.Go(func() { errs[i] = x.recordDue(t.Context(), "node", fmt.Sprint(i), int64(i), false) })
				synctest.Wait()
			}

			writers.Wait()
			if store.count > 3 {
				t.Errorf("got %d writes, want at most 3", store.count)
			}

			stored := open(2).entries
			for i, err := range errs {
				if e := stored[fmt.Sprint(i)]; i+1 != failing && (err != nil || e == nil || e.due != int64(i)) {
					t.Errorf("entity %d: got %v and the entry %+v, want it stored", i, err, e)
				}
			}
		})
	}
}
