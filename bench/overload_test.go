package bench

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	overloadMemoryLimit = 256 << 20
	// overloadEntities is the number of entities that are active before the load starts.
	overloadEntities = 2000
	// A client makes up to clientAttempts attempts of clientTimeout each, clientBackoff apart.
	clientAttempts, clientTimeout, clientBackoff = 3, 2 * time.Second, 500 * time.Millisecond
	// maxClients limits the requests in progress, so that the benchmark survives a stalled node.
	maxClients = 50_000
)

// throttledStore serves one read or append per interval, in order of arrival.
type throttledStore struct {
	journal.Journal

	mu        sync.Mutex
	interval  time.Duration
	busyUntil time.Time
}

func (s *throttledStore) limit(perSecond int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.interval = time.Second / time.Duration(perSecond)
}

// wait returns when the operation has had its turn. A canceled operation still uses the turn.
func (s *throttledStore) wait(ctx context.Context) {
	s.mu.Lock()
	d := max(time.Until(s.busyUntil), 0) + s.interval
	s.busyUntil = time.Now().Add(d)
	s.mu.Unlock()
	pause(ctx, d)
}

func (s *throttledStore) Unwrap() journal.Journal { return s.Journal }

func (s *throttledStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.wait(ctx)
	return s.Journal.Append(ctx, batch)
}

func (s *throttledStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.wait(ctx)
	return s.Journal.Read(ctx, st, after, limit)
}

// compute uses the processor for a time that is proportional to rounds.
func compute(rounds int) uint64 {
	x := uint64(1)
	for range rounds {
		x = (x ^ x>>31) * 0x9e3779b97f4a7c15
	}
	return x
}

// roundsFor returns the argument for which compute takes d if it is not interrupted.
func roundsFor(d time.Duration) int {
	const rounds = 100_000
	best := time.Hour
	for range 50 {
		began := time.Now()
		runtime.KeepAlive(compute(rounds))
		best = min(best, time.Since(began))
	}
	return int(rounds * float64(d) / float64(max(best, 1)))
}

// loadedNode is a node with one bottleneck, and the request that runs into it.
type loadedNode struct {
	node    *holdfast.Node
	request func(ctx context.Context, n int64) error
	next    atomic.Int64
}

func startLoadedNode(tb testing.TB, bottleneck string) *loadedNode {
	tb.Helper()
	counters := persistence.NewState[int]("counter")
	counters.PassivateAfter = time.Hour
	self := func(n int) int { return n }
	add := persistence.Update(counters, "add", func(n, d int) (int, error) { return n + d, nil }, self)
	read := persistence.Query(counters, "read", func(n int, _ struct{}) (int, error) { return n, nil })
	work := persistence.Query(counters, "work", func(_, rounds int) (uint64, error) { return compute(rounds), nil })
	printers := sharding.NewType[struct{}]("printer")
	printPage := sharding.HandleContext(printers, "print", func(ctx context.Context, _ string, _ *struct{}, _ struct{}) (bool, error) {
		pause(ctx, 20*time.Millisecond)
		return true, nil
	})
	store := &throttledStore{Journal: memory.New()}
	l := &loadedNode{node: single(tb, store, counters, printers)}
	ids := make([]string, overloadEntities)
	for i := range ids {
		ids[i] = fmt.Sprint("active-", i)
	}

	each(tb, ids, func(id string) error {
		_, err := add.Ask(tb.Context(), l.node, id, 1)
		return err
	})
	store.limit(200)
	rounds := roundsFor(2 * time.Millisecond)
	l.request = func(ctx context.Context, n int64) (err error) {
		switch bottleneck {
		case "hot-entity":
			_, err = printPage.Ask(ctx, l.node, "hall", struct{}{})
		case "cold-entities":
			_, err = read.Ask(ctx, l.node, fmt.Sprint("cold-", n), struct{}{})
		case "slow-store":
			_, err = add.Ask(ctx, l.node, ids[n%overloadEntities], 1)
		case "cpu":
			_, err = work.Ask(ctx, l.node, ids[n%overloadEntities], rounds)
		}
		return err
	}
	return l
}

// capacity returns the calls per second that callers complete if each waits for its reply.
func (l *loadedNode) capacity(tb testing.TB, d time.Duration) float64 {
	tb.Helper()
	var completed atomic.Int64
	var callers sync.WaitGroup
	began := time.Now()
	for range 8 {
		callers.Go(func() {
			for time.Since(began) < d {
				if l.request(tb.Context(), l.next.Add(1)) == nil {
					completed.Add(1)
				} else {
					pause(tb.Context(), 20*time.Millisecond)
				}
			}
		})
	}
	callers.Wait()
	return float64(completed.Load()) / time.Since(began).Seconds()
}

// loadResult describes the attempts that finished in the measured part of a load.
type loadResult struct {
	completed, rejected, failed atomic.Int64
	// rejectionTime is the total duration of the rejected attempts.
	rejectionTime atomic.Int64
	peakMemory    uint64
}

// offer starts perSecond requests regardless of their outcome, and measures for d after warmUp.
func (l *loadedNode) offer(ctx context.Context, perSecond float64, warmUp, d time.Duration) *loadResult {
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	r, began := &loadResult{}, time.Now()
	var inProgress atomic.Int64
	client := func() {
		defer inProgress.Add(-1)
		n := l.next.Add(1)
		for i := 0; i < clientAttempts && ctx.Err() == nil; i++ {
			sent := time.Now()
			attempt, cancel := context.WithTimeout(ctx, clientTimeout)
			err := l.request(attempt, n)
			cancel()
			switch at := time.Since(began); {
			case at < warmUp || at >= warmUp+d:
			case err == nil:
				r.completed.Add(1)
			case sharding.CodeOf(err) == sharding.Overloaded:
				r.rejected.Add(1)
				r.rejectionTime.Add(int64(time.Since(sent)))
			default:
				r.failed.Add(1)
			}

			if err == nil {
				return
			}
			pause(ctx, clientBackoff)
		}
	}
	used := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	for started := 0; time.Since(began) < warmUp+d; pause(ctx, 5*time.Millisecond) {
		for due := int(time.Since(began).Seconds() * perSecond); started < due; started++ {
			if inProgress.Load() < maxClients {
				inProgress.Add(1)
				clients.Go(client)
			}
		}
		metrics.Read(used)
		r.peakMemory = max(r.peakMemory, used[0].Value.Uint64()-used[1].Value.Uint64())
	}
	return r
}

// checkSession fails if the node has stopped or has restarted its entities, as it does after losing its session.
// It allows for evictions, because the clients share the node's memory limit.
func (l *loadedNode) checkSession(tb testing.TB) {
	tb.Helper()
	if err := l.node.Err(); err != nil {
		tb.Errorf("the node has stopped: %v", err)
	}
	if s := l.node.Stats()["counter"]; s.Started > uint64(s.Entities)+s.Shed {
		tb.Errorf("only %d of %d started entities are still active, and only %d were evicted to free memory", s.Entities, s.Started, s.Shed)
	}
}

// BenchmarkOverload measures completed calls as a share of capacity, under an open-loop load of
// clients that retry. The target is 0.8 at ten times capacity. Capacity is the mean of a
// measurement before and one after each load. The warm-up covers the time until protection starts.
func BenchmarkOverload(b *testing.B) {
	const calibration, warmUp, measured = 1500 * time.Millisecond, 6 * time.Second, 4 * time.Second
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(overloadMemoryLimit))
	for _, bottleneck := range []string{"hot-entity", "cold-entities", "slow-store", "cpu"} {
		for _, load := range sizes(0.5, 1, 3, 10) {
			b.Run(fmt.Sprintf("%s/load=%v", bottleneck, load), func(b *testing.B) {
				if bottleneck == "cpu" { // the clients share this processor, as HTTP handlers would
					defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
				}
				l := startLoadedNode(b, bottleneck)
				for b.Loop() {
					before := l.capacity(b, calibration)
					r := l.offer(b.Context(), load*before, warmUp, measured)
					l.checkSession(b)
					pause(b.Context(), time.Second) // the store finishes the operations of canceled calls
					capacity := (before + l.capacity(b, calibration)) / 2
					b.ReportMetric(capacity, "capacity/s")
					b.ReportMetric(float64(r.completed.Load())/measured.Seconds()/capacity, "completed/capacity")
					b.ReportMetric(float64(r.rejected.Load()), "rejections")
					b.ReportMetric(float64(r.rejectionTime.Load())/1e6/float64(max(r.rejected.Load(), 1)), "ms/rejection")
					b.ReportMetric(float64(r.failed.Load()), "other-errors")
					b.ReportMetric(float64(r.peakMemory)/(1<<20), "peak-MiB")
				}
				quiet(b)
			})
		}
	}
}
