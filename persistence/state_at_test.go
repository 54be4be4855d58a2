package persistence_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestStateAtIsTheSumOfTheEventsUpToATime(t *testing.T) {
	type sum struct{ N int }
	type added struct{ N int }
	sums := persistence.NewType("sum", func(s sum, e added) sum { return sum{s.N + e.N} })
	store := memory.New()
	write := claimed(t, store, journal.Shard{Type: "sum"}, 1)
	start := time.Unix(1_800_000_000, 0)
	events := func(n ...int) []journal.Event {
		var in []added
		for _, n := range n {
			in = append(in, added{n})
		}
		out, err := sums.EncodeEvents(in...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	snapshot := func(seq uint64, state string) *journal.Snapshot {
		return &journal.Snapshot{Seq: seq, Payload: append([]byte{1, 0}, state...)}
	}
	minute := func(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }
	for n := range 5 {
		for _, id := range []string{"whole", "cut"} {
			write(id, journal.Append{Expected: uint64(n), Events: events(1 << n), Time: minute(n)})
		}
	}

	write("whole", journal.Append{Expected: 5, Time: minute(5), Snapshot: snapshot(5, `{"N":31}`)})
	write("cut", journal.Append{Expected: 5, Time: minute(5), Forget: true, Snapshot: snapshot(6, `{"N":63}`), Events: events(32)})
	write("cut", journal.Append{Expected: 6, Time: minute(6), Events: events(64)})
	write("gone", journal.Append{Events: events(1), Time: minute(0)})
	write("gone", journal.Append{Expected: 1, Forget: true})
	for _, tt := range []struct {
		id   string
		at   time.Time
		seq  uint64
		want int
		err  error
	}{
		{"whole", minute(0).Add(-1), 0, 0, nil},
		{"whole", minute(0), 1, 1, nil},
		{"whole", minute(3).Add(-1), 3, 7, nil},
		{"whole", minute(4), 5, 31, nil},
		{"whole", minute(99), 5, 31, nil},
		{"nobody", minute(1), 0, 0, nil},
		{"cut", minute(3), 0, 0, persistence.ErrForgotten},
		{"cut", minute(5), 6, 63, nil},
		{"cut", minute(6), 7, 127, nil},
		{"gone", minute(1), 0, 0, persistence.ErrForgotten},
	} {
		got, err := persistence.StateAt(t.Context(), sums, store, tt.id, tt.at)
		if got.State.N != tt.want || got.Seq != tt.seq || !errors.Is(err, tt.err) || (err == nil) != (tt.err == nil) {
			t.Errorf("%s at minute %v: got %+v, %v, want %d at %d and error %v", tt.id, tt.at.Sub(start).Minutes(), got, err, tt.want, tt.seq, tt.err)
		}
	}
}

func TestStateAtOfATypeWithoutHistoryKnowsTheLastState(t *testing.T) {
	states := persistence.NewState[int]("level")
	store := memory.New()
	write := claimed(t, store, journal.Shard{Type: "level"}, 1)
	start := time.Unix(1_800_000_000, 0)
	for n := range 3 {
		encoded, err := states.EncodeEvents(n + 1)
		if err != nil {
			t.Fatal(err)
		}
		write("a", journal.Append{Expected: uint64(n), Forget: n > 0, Events: encoded, Time: start.Add(time.Duration(n) * time.Hour)})
	}

	if got, err := persistence.StateAt(t.Context(), states, store, "a", start.Add(2*time.Hour)); err != nil || got.State != 3 || got.Seq != 3 {
		t.Errorf("got %+v, %v, want 3 at 3", got, err)
	}
	if got, err := persistence.StateAt(t.Context(), states, store, "a", start.Add(time.Hour)); !errors.Is(err, persistence.ErrForgotten) {
		t.Errorf("before the last state: got %+v, %v, want ErrForgotten", got, err)
	}
}

func TestOutcomesAndSnapshotsOpenForTools(t *testing.T) {
	if reply, refusal, err := persistence.DecodeOutcome([]byte("\x01{}")); string(reply) != "{}" || refusal != nil || err != nil {
		t.Errorf("got %q, %v, %v, want {}", reply, refusal, err)
	}
	if _, refusal, err := persistence.DecodeOutcome([]byte("\x02\x04poorno money")); err != nil || refusal == nil || refusal.Code != "poor" || refusal.Text != "no money" {
		t.Errorf("got %v, %v, want poor: no money", refusal, err)
	}
	if _, _, err := persistence.DecodeOutcome(nil); err == nil {
		t.Error("nothing is no outcome")
	}
	if state, ok := persistence.SnapshotState([]byte{1, 0x80, 1, '{', '}'}); !ok || string(state) != "{}" {
		t.Errorf("got %q, %v, want {}", state, ok)
	}

	for _, payload := range [][]byte{nil, {3, 0}, {1}, {1, 0x80}} {
		if state, ok := persistence.SnapshotState(payload); ok {
			t.Errorf("%v: got %q, want that it is not a snapshot", payload, state)
		}
	}
}

// writesBeforeRead is a store whose entity is written before every read.
type writesBeforeRead struct {
	journal.Journal

	write func()
}

func (w writesBeforeRead) Read(ctx context.Context, s journal.Stream, after uint64, limit int) (journal.Page, error) {
	w.write()
	return w.Journal.Read(ctx, s, after, limit)
}

func TestStateAtWhileWritten(t *testing.T) {
	gauges := persistence.NewState[uint64]("gauge")
	store, seq := memory.New(), uint64(0)
	put := claimed(t, store, journal.Shard{Type: "gauge", Index: sharding.ShardOf("a", sharding.DefaultShards)}, 1)
	busy := writesBeforeRead{store, func() {
		events, _ := gauges.EncodeEvents(seq + 1)
		put("a", journal.Append{Expected: seq, Events: events, Forget: seq > 0, Time: time.Unix(1000, 0)})
		seq++
	}}
	if r, err := persistence.StateAt(t.Context(), gauges, busy, "a", time.Unix(2000, 0)); err != nil || r.Seq == 0 || r.State != r.Seq {
		t.Errorf("got %+v, %v; want one of the stored states", r, err)
	}
	if _, err := persistence.StateAt(t.Context(), gauges, busy, "a", time.Unix(500, 0)); !errors.Is(err, persistence.ErrForgotten) {
		t.Errorf("got %v, want ErrForgotten", err)
	}
}
