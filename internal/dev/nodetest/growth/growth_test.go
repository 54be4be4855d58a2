package growth

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// Ten times the work may cost at most 15 times as much, which allows for maps and slices that double. The
// subtests must not run in parallel, because the memory statistics cover the whole process.
func TestCostIsLinear(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(10)
	for _, tt := range []struct {
		name string
		n    int
		load func(m *meter, n int)
	}{
		{"entities", 200, entities},
		{"types", 4, types},
		{"reminders", 100, reminders},
		{"signals", 100, signals},
		{"children", 40, children},
		{"branches with children", 30, branches},
		{"retries", 24, retries},
		{"waiters", 105, waiters},
		{"followers", 100, followers},
		{"reactions", 2, reactions},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			measure(t, tt.load, 1) // fills the caches of the process
			small, large := measure(t, tt.load, tt.n), measure(t, tt.load, 10*tt.n)
			for i, c := range small {
				t.Logf("%s: %d for %d, and %d for %d", c.name, c.value, tt.n, large[i].value, 10*tt.n)
				if limit := 15 * max(c.value, c.noise); large[i].value > limit {
					t.Errorf("got %d %s, want at most %d", large[i].value, c.name, limit)
				}
			}
		})
	}
}

// cost is one measurement. Values below noise are not significant.
type cost struct {
	name         string
	value, noise int64
}

// meter measures a load on one node.
type meter struct {
	*testing.T
	lan   *memnet.LAN
	node  *holdfast.Node
	store *countingStore
	// before has the statistics at the start, and peak the largest live heap since then.
	before runtime.MemStats
	peak   uint64
}

func measure(t *testing.T, load func(*meter, int), n int) (costs []cost) {
	t.Helper()
	memnet.Run(t, func(t *testing.T, lan *memnet.LAN) {
		m := &meter{T: t, lan: lan, store: &countingStore{Store: memory.New()}}
		m.reset()
		load(m, n)
		after := m.sample()
		costs = []cost{
			{"store operations", m.store.operations.Load(), 10},
			{"written bytes", m.store.bytes.Load(), 1000},
			{"allocations", int64(after.Mallocs - m.before.Mallocs), 1000},
			{"allocated bytes", int64(after.TotalAlloc - m.before.TotalAlloc), 100_000},
			{"live bytes", int64(m.peak - m.before.HeapAlloc), 200_000},
		}
	})
	return costs
}

func (m *meter) check(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// start starts the node, and waits until it is idle.
func (m *meter) start(all ...sharding.Entity) {
	var err error
	m.node, err = holdfast.Start(m.lan.On(m.Context()), holdfast.Config{
		Cluster: "growth", Entities: all, Journal: m.store, Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: m.lan.Ports(m, 1)[0],
	})
	m.check(err)
	m.Cleanup(func() { m.check(m.node.Shutdown(context.Background())) })
	time.Sleep(2 * time.Second)
}

// reset discards the cost so far, so that a fixed cost does not hide the growth.
func (m *meter) reset() {
	m.peak = 0
	m.before = m.sample()
	m.store.operations.Store(0)
	m.store.bytes.Store(0)
	m.store.loads.Store(0)
	m.store.snapshots.Store(0)
}

// sample measures the live heap.
func (m *meter) sample() (s runtime.MemStats) {
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&s)
	m.peak = max(m.peak, s.HeapAlloc)
	return s
}

// countingStore counts each append of a batch and each event that is read, so that batching has no effect.
type countingStore struct {
	*memory.Store
	operations, bytes atomic.Int64
	// loads counts the reads of snapshots, and snapshots their writes.
	loads, snapshots atomic.Int64
}

func (s *countingStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.operations.Add(int64(len(batch)))
	for _, a := range batch {
		for _, e := range a.Events {
			s.bytes.Add(int64(len(e.Payload)))
		}
		if a.Snapshot != nil {
			s.snapshots.Add(1)
			s.bytes.Add(int64(len(a.Snapshot.Payload)))
		}
	}
	return s.Store.Append(ctx, batch)
}

func (s *countingStore) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	page, err := s.Store.Read(ctx, stream, after, limit)
	s.operations.Add(int64(1 + len(page.Events)))
	return page, err
}

func (s *countingStore) Snapshot(ctx context.Context, stream journal.Stream) (journal.Snapshot, bool, error) {
	s.operations.Add(1)
	snap, ok, err := s.Store.Snapshot(ctx, stream)
	if ok {
		s.loads.Add(1)
	}
	return snap, ok, err
}

func (s *countingStore) Command(ctx context.Context, stream journal.Stream, id string) (journal.Command, bool, error) {
	s.operations.Add(1)
	return s.Store.Command(ctx, stream, id)
}

func (s *countingStore) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	s.operations.Add(1)
	return s.Store.Tail(ctx, slice, after, limit)
}

func (s *countingStore) TailSlices(ctx context.Context, typ string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	s.operations.Add(1)
	return s.Store.TailSlices(ctx, typ, after, limit)
}
