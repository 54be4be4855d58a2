package archive_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

var orders = journal.Shard{Type: "order"}

// source is a store with a stopped cluster, to which a test appends.
type source struct {
	journal.Journal

	t     *testing.T
	token journal.Token
	last  map[string]uint64
}

func newSource(t *testing.T, store journal.Journal, entities int) *source {
	t.Helper()
	token, err := store.Claim(t.Context(), orders, 1, 1, "node")
	if err := cmp.Or(err, journal.RecordOwner(t.Context(), store, "shop", map[string]int{"order": 1})); err != nil {
		t.Fatal(err)
	}
	s := &source{store, t, token, map[string]uint64{}}
	s.form(1)
	for i := range entities {
		s.add(fmt.Sprint(i), 1, journal.Append{})
	}
	return s
}

func (s *source) Unwrap() journal.Journal { return s.Journal }

// form writes the cluster's row.
func (s *source) form(generation uint64, voters ...string) {
	s.t.Helper()
	row, err := s.ReadClaim(s.t.Context(), "shop")
	if err == nil {
		_, _, err = s.SwapClaim(s.t.Context(), "shop", row.Version, journal.Claim{Generation: generation, Voters: voters})
	}
	if err != nil {
		s.t.Error(err)
	}
}

func (s *source) add(id string, events int, a journal.Append) {
	s.t.Helper()
	a.Stream, a.Token, a.Expected = journal.Stream{Shard: orders, ID: id}, s.token, s.last[id]
	a.Events = slices.Repeat([]journal.Event{{Type: "placed", Version: 1, Payload: []byte("{}")}}, events)
	r := s.Append(s.t.Context(), []journal.Append{a})[0]
	s.last[id] = r.Seq
	if r.Err != nil {
		s.t.Error(r.Err)
	}
}

// expire deletes a command record. If the ID is empty, it deletes the stream.
func (s *source) expire(id, command string) {
	s.t.Helper()
	removal := bulk.Removal{Stream: journal.Stream{Shard: orders, ID: id}, Token: s.token, Command: command}
	if err := bulk.Of(s.Journal).Remove(s.t.Context(), []bulk.Removal{removal}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *source) move(to journal.Journal, live bool) {
	s.t.Helper()
	if _, err := archive.Move(s.t.Context(), s.Journal, to, archive.MoveOptions{Live: live}); err != nil {
		s.t.Fatal(err)
	}
}

// remote is a store with latency. It counts written events, and fails after limit events unless that is 0.
type remote struct {
	*memory.Store

	latency time.Duration
	limit   int64
	events  atomic.Int64
	// onRead is called before each read of events, unless it is nil.
	onRead func()
}

func (r *remote) Read(ctx context.Context, s journal.Stream, after uint64, limit int) (journal.Page, error) {
	if r.onRead != nil {
		r.onRead()
	}
	time.Sleep(3 * r.latency) // also for the snapshot and the records
	return r.Store.Read(ctx, s, after, limit)
}

func (r *remote) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	time.Sleep(r.latency)
	if r.limit > 0 && r.events.Load() >= r.limit {
		return slices.Repeat([]journal.Result{{Err: journal.ErrUnavailable}}, len(batch))
	}
	results := r.Store.Append(ctx, batch)
	for i := range batch {
		if results[i].Err == nil {
			r.events.Add(int64(len(batch[i].Events)))
		}
	}
	return results
}

func TestCopyOverlapsRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 2000
		from, to := &remote{Store: memory.New(), latency: time.Second}, &remote{Store: memory.New(), latency: time.Second}
		newSource(t, from.Store, n)
		var progress strings.Builder
		began := time.Now()
		f, err := archive.Copy(t.Context(), from, to, archive.Options{Progress: &progress})
		if trips := time.Since(began).Seconds(); err != nil || f.Events != n || trips > n/10 || !strings.Contains(progress.String(), "1000 streams") {
			t.Errorf("got %v, %v after %v round trips, with the progress %q", f, err, trips, &progress)
		}
	})
}

func TestCopyResumes(t *testing.T) {
	slowtest.Skip(t)
	const n = 8000
	from, to := &remote{Store: memory.New()}, &remote{Store: memory.New(), limit: n - 1000}
	s := newSource(t, from.Store, n)
	if _, err := archive.Copy(t.Context(), from, to, archive.Options{}); !errors.Is(err, journal.ErrUnavailable) {
		t.Fatalf("got %v, want ErrUnavailable", err)
	}

	to.limit = 0
	if _, err := archive.Copy(t.Context(), filled(t), to, archive.Options{}); !errors.Is(err, archive.ErrUnfinished) {
		t.Errorf("another source: got %v, want ErrUnfinished", err)
	}
	var progress strings.Builder
	f, err := archive.Copy(t.Context(), from, to, archive.Options{Progress: &progress})
	if err != nil || f.Events != n || to.events.Load() != n || !regexp.MustCompile(`resuming after [4-7]000`).MatchString(progress.String()) {
		t.Errorf("got %v, %v, %q and %d written events, want %d", f, err, &progress, to.events.Load(), n)
	}

	wantSame(t, to, s)
	if err := mark.CheckUsable(t.Context(), from); err != nil {
		t.Errorf("the source of a copy: %v", err)
	}
}

func TestMoveCopiesDifferences(t *testing.T) {
	slowtest.Skip(t)
	snapshot := func(seq uint64, state string) *journal.Snapshot {
		return &journal.Snapshot{Seq: seq, Payload: []byte(state)}
	}
	keyed := func(id string) journal.Append {
		return journal.Append{Command: &journal.Command{ID: id, Reply: []byte("r")}}
	}
	for name, c := range map[string]struct {
		change func(s *source)
		events int64 // that the last pass writes
	}{
		"nothing":        {func(*source) {}, 0},
		"events":         {func(s *source) { s.add("long", 2, keyed("new")) }, 2},
		"rejection":      {func(s *source) { s.add("long", 0, keyed("new")) }, 0},
		"snapshot":       {func(s *source) { s.add("long", 0, journal.Append{Snapshot: snapshot(7, "s")}) }, 0},
		"replaced state": {func(s *source) { s.add("long", 1, journal.Append{Forget: true}) }, 1},
		"old events": {func(s *source) {
			s.add("long", 0, journal.Append{Forget: true, ForgetTo: 100, Snapshot: snapshot(100, "s")})
		}, 0},
		"part of an append": {func(s *source) {
			s.add("long", 0, journal.Append{Forget: true, ForgetTo: 9, Snapshot: snapshot(9, "s")})
		}, 1100},
		"expired record": {func(s *source) { s.expire("long", "first") }, 0},
		"reused ID":      {func(s *source) { s.expire("long", "first"); s.add("long", 1, keyed("first")) }, 1},
		"expired stream": {func(s *source) { s.expire("rejected", "") }, 0},
		"erasure":        {func(s *source) { s.add("long", 0, journal.Append{Forget: true, EraseReplies: true}) }, 1100},
		"erased reply":   {func(s *source) { s.add("rejected", 0, journal.Append{EraseReplies: true}) }, 0},
		"erased snapshot": {func(s *source) {
			s.add("pruned", 0, journal.Append{Forget: true, EraseReplies: true, Snapshot: snapshot(1, "0")})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s, to := newSource(t, file(t), 0), &remote{Store: memory.New()}
			s.add("long", 100, keyed("first"))
			s.add("long", 1000, keyed("second"))
			s.add("rejected", 0, keyed("first"))
			s.add("pruned", 1, journal.Append{})
			s.add("pruned", 0, journal.Append{Forget: true, Snapshot: snapshot(1, "7")})
			s.move(to, true)
			c.change(s)
			to.events.Store(0)
			s.move(to, false)
			wantSame(t, to, s)
			if to.events.Load() != c.events {
				t.Errorf("got %d written events, want %d", to.events.Load(), c.events)
			}
		})
	}
}

// A long stream that changes between its pages does not have to be copied again after the stop.
func TestMoveOfGrowingStream(t *testing.T) {
	from, to := &remote{Store: memory.New()}, &remote{Store: memory.New()}
	s := newSource(t, from.Store, 0)
	for range 3 {
		s.add("long", 1000, journal.Append{})
	}
	from.onRead = func() { s.add("long", 1, journal.Append{Command: &journal.Command{ID: fmt.Sprint(s.last["long"])}}) }
	if _, err := archive.Move(t.Context(), from, to, archive.MoveOptions{Live: true}); err != nil {
		t.Fatal(err)
	}
	s.move(to, false)
	wantSame(t, to, s)
	if to.events.Load() != int64(s.last["long"]) {
		t.Errorf("got %d written events, want %d", to.events.Load(), s.last["long"])
	}
}

func TestCopyNoticesWriters(t *testing.T) {
	for _, force := range []bool{false, true} {
		from := &remote{Store: memory.New()}
		s := newSource(t, from.Store, 1)
		from.onRead = func() { s.form(2) }
		if force {
			s.form(1, "a@10.0.0.1:1")
			from.onRead = func() { s.add("0", 1, journal.Append{}) }
		}
		if _, err := archive.Copy(t.Context(), from, memory.New(), archive.Options{Force: force}); !errors.Is(err, archive.ErrAlive) {
			t.Errorf("Force: %v: got %v, want ErrAlive", force, err)
		}
	}
}

func TestMoveMarksSource(t *testing.T) {
	ctx := t.Context()
	s, to := newSource(t, memory.New(), 3), memory.New()
	// Nodes that do not know the mark call Own.
	starts := func(store journal.Journal) (current, older bool) {
		return mark.CheckUsable(ctx, store) == nil, journal.RecordOwner(ctx, store, "shop", map[string]int{"order": 1}) == nil
	}
	want := func(what string, store journal.Journal, usable bool) {
		t.Helper()
		row, err := store.ReadClaim(ctx, "shop")
		if current, older := starts(store); err != nil || current != usable || older != usable || len(row.Voters) == 0 != usable {
			t.Errorf("%s: current nodes start: %v, older ones: %v, row: %+v, %v; want %v", what, current, older, row, err, usable)
		}
	}
	s.move(to, true)
	s.form(50, "a@10.0.0.1:1")
	if _, err := archive.Move(ctx, s, to, archive.MoveOptions{}); !errors.Is(err, archive.ErrAlive) {
		t.Errorf("a running cluster: got %v, want ErrAlive", err)
	}

	s.form(50)
	want("the source before the last pass", s, true)
	s.move(to, false)
	want("the source", s, false)
	want("the target", to, true)
	_, restoredErr := archive.Restored(ctx, s)
	if _, err := archive.Move(ctx, s, memory.New(), archive.MoveOptions{}); !errors.Is(err, archive.ErrMoved) || !errors.Is(restoredErr, archive.ErrMoved) {
		t.Errorf("got %v from a second move and %v from Restored, want ErrMoved", err, restoredErr)
	}

	staging := memory.New()
	if _, err := archive.Copy(ctx, s, staging, archive.Options{}); err != nil {
		t.Fatal(err)
	}
	if held, err := archive.Resume(ctx, staging); !held || err != nil {
		t.Fatalf("Resume: got %v, %v", held, err)
	}
	want("a resumed copy", staging, true)
	if moved, err := archive.Unmove(ctx, s); !moved || err != nil {
		t.Fatalf("Unmove: got %v, %v", moved, err)
	}

	want("the source after Unmove", s, true)
	if _, err := archive.Move(ctx, s, to, archive.MoveOptions{}); !errors.Is(err, archive.ErrNotEmpty) {
		t.Errorf("a move to the finished target: got %v, want ErrNotEmpty", err)
	}
}

// A cluster that forms again takes its generation from the clock, and so overtakes the generation of the move.
func TestMoveAfterSourceRestarts(t *testing.T) {
	s, to := newSource(t, memory.New(), 3), memory.New()
	now := uint64(time.Now().UnixMilli())
	for restart := range uint64(3) {
		s.move(to, true)
		s.form(now + restart)
		s.add("0", 1, journal.Append{})
	}

	s.move(to, false)
	wantSame(t, to, s)
	cluster, clusterErr := to.ReadClaim(t.Context(), "shop")
	imported, importErr := to.ReadClaim(t.Context(), journal.ImportRow)
	page, err := to.Read(t.Context(), journal.Stream{Shard: orders, ID: "0"}, 0, 0)
	if err := cmp.Or(clusterErr, importErr, err); err != nil {
		t.Fatal(err)
	}
	if last := now + 2; cluster.Generation <= last || imported.Generation != cluster.Generation {
		t.Errorf("got the generations %d and %d, want one that is newer than %d", cluster.Generation, imported.Generation, last)
	}

	for _, e := range page.Events {
		if want := carry.EventGeneration(imported); e.Token.Generation != want {
			t.Errorf("event %d: got generation %d, want %d", e.Seq, e.Token.Generation, want)
		}
	}
}

// A loss that no operator has acknowledged stays visible in the new store.
func TestCopyKeepsRecordOfLoss(t *testing.T) {
	s, copied, moved := newSource(t, memory.New(), 1), memory.New(), memory.New()
	want := mark.Loss{ID: "loss", To: time.Unix(1000, 0).UTC()}
	_, _, err := s.SwapClaim(t.Context(), mark.LossRow, 0, mark.Encode(want))
	if err == nil {
		_, err = archive.Copy(t.Context(), s, copied, archive.Options{})
	}
	if err != nil {
		t.Fatal(err)
	}
	s.move(moved, false)
	for name, to := range map[string]journal.Arbiter{"copy": copied, "move": moved} {
		if got, _, err := mark.Read[mark.Loss](t.Context(), to, mark.LossRow); err != nil || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", name, got, err, want)
		}
	}
}

// The record that a service has tenants survives each way to transfer a journal. A copy stays held when it is renamed.
func TestTransferKeepsTenantsAndHold(t *testing.T) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, s := t.Context(), newSource(t, memory.New(), 1)
	check(nil, mark.Tenants{Store: s, Cluster: "shop"}.Create(ctx))

	copied, imported, moved := memory.New(), memory.New(), memory.New()
	var export bytes.Buffer
	check(archive.Export(ctx, s, &export, archive.Options{}))
	check(archive.Import(ctx, &export, imported, archive.Options{}))
	check(archive.Copy(ctx, s, copied, archive.Options{}))
	check(archive.RenameCluster(ctx, copied, "shop", "staging", archive.Options{}))
	s.move(moved, false)
	for name, record := range map[string]mark.Tenants{
		"renamed copy": {Store: copied, Cluster: "staging"}, "import": {Store: imported, Cluster: "shop"}, "move": {Store: moved, Cluster: "shop"},
	} {
		if found, err := record.Exists(ctx); !found || err != nil {
			t.Errorf("%s: got %v, %v, want the record of tenants", name, found, err)
		}
	}

	owner, err := journal.ReadOwnership(ctx, copied, "order")
	if held := mark.CheckUsable(ctx, copied); !errors.Is(held, mark.ErrHeld) || err != nil || owner.Cluster != "staging"+mark.OwnerSuffix {
		t.Errorf("got %v, and the owner %q, %v, want a held copy", held, owner.Cluster, err)
	}
	check(archive.Resume(ctx, copied))
	check(nil, mark.CheckUsable(ctx, copied))
}

// retaining is a store that keeps each batch, along with a copy of it.
type retaining struct {
	*memory.Store

	mu              sync.Mutex
	batches, copies [][]journal.Append
}

func (r *retaining) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches, r.copies = append(r.batches, batch), append(r.copies, slices.Clone(batch))
	return r.Store.Append(ctx, batch)
}

// The PostgreSQL store reads a batch after Append has returned, to release its shards.
func TestCopyDoesNotReuseBatches(t *testing.T) {
	from, to := newSource(t, memory.New(), 0), &retaining{Store: memory.New()}
	for i := range 1100 { // more than one batch
		from.add("a", 1, journal.Append{Command: &journal.Command{ID: fmt.Sprint(i)}})
	}
	if _, err := archive.Copy(t.Context(), from.Journal, to, archive.Options{}); err != nil {
		t.Fatal(err)
	}
	if len(to.batches) < 2 {
		t.Fatalf("got %d batches, want at least 2", len(to.batches))
	}
	if !reflect.DeepEqual(to.batches, to.copies) {
		t.Error("a batch was modified after Append had returned")
	}
}
