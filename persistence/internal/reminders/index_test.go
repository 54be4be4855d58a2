package reminders

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"testing"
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

func TestAnIndexRefusesAnEntityTooMany(t *testing.T) {
	x := newIndex(remindersOf(memory.New()), 0, shardlog.Assignment{Generation: 1, Epoch: 1})
	if err := x.load(t.Context(), "node"); err != nil {
		t.Fatal(err)
	}
	for i := range MaxIndexed {
		x.entry(string(rune(i + 1000)))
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
