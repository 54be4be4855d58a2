package expiry_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// BenchmarkFirstSweep compares the latency of commands during the first sweep over old entities with their latency
// while the sweep is stopped. The two phases alternate. Run it with -benchtime=3x, which sets the number of pairs.
func BenchmarkFirstSweep(b *testing.B) {
	for _, count := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) { benchmarkFirstSweep(b, count) })
	}
}

// phase is how long each measurement lasts.
const phase = 10 * time.Second

func benchmarkFirstSweep(b *testing.B, count int) {
	b.Helper()
	s, store := newShop(50*time.Second, nil), openSQLite(b)
	seed(b, store, time.Now().Add(-day), names("old", count)...)
	n := start(b, store, s)
	var sweeping atomic.Bool
	n.services.Sweeps.CompareClocksWith(func(context.Context) error {
		if !sweeping.Load() {
			return errPlanned
		}
		return nil
	})
	await := func(done func() bool) {
		for deadline := time.Now().Add(waittest.Limit(b)); !done(); pass(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				b.Fatalf("the sweep has not reacted: %+v", n.progress())
			}
		}
	}
	var without, with []time.Duration
	var expired, heap uint64
	for b.Loop() {
		sweeping.Store(false)
		await(func() bool { return n.progress().Obstacle != "" })
		without = append(without, latencies(b, s, n)...)
		sweeping.Store(true)
		before := n.progress().Deleted
		await(func() bool { return n.progress().Deleted > before })
		before = n.progress().Deleted
		with = append(with, latencies(b, s, n)...)
		expired += n.progress().Deleted - before
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		heap = max(heap, m.HeapAlloc-uint64(8*(cap(with)+cap(without))))
	}

	p99 := func(d []time.Duration) float64 {
		slices.Sort(d)
		return d[len(d)*99/100].Seconds()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1000*p99(without), "p99-ms")
	b.ReportMetric(p99(with)/p99(without), "p99-ratio")
	b.ReportMetric(float64(expired)/phase.Seconds()/float64(b.N), "expired/s")
	b.ReportMetric(float64(heap)/1e6, "heap-MB")
}

// latencies sends up to 400 commands per second for one phase.
func latencies(b *testing.B, s *shop, n *node) []time.Duration {
	b.Helper()
	var clients sync.WaitGroup
	var each [4][]time.Duration
	for client := range each {
		ids := names(fmt.Sprint("active", client), 25)
		clients.Go(func() {
			for i, end := 0, time.Now().Add(phase); time.Now().Before(end); i++ {
				began := time.Now()
				if _, err := s.change.Ask(b.Context(), n, ids[i%len(ids)], change{Add: 1}); err != nil {
					b.Error(err)
				}
				each[client] = append(each[client], time.Since(began))
				pass(10 * time.Millisecond)
			}
		})
	}
	clients.Wait()
	return slices.Concat(each[:]...)
}
