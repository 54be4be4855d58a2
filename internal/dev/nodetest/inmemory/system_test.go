//go:build system

package inmemory

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestLongSimulation(t *testing.T) { simulate(t, 60) }

func TestLongSimulationOfTwoNodes(t *testing.T) { simulatePair(t, 20) }

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Three nodes with 100 MB each lose nothing in a rolling update. All of them together need at most 50 MB more.
func TestUpdateWithLargeStates(t *testing.T) {
	const entities, size = 3000, 100_000
	documents := sharding.NewType[string]("document")
	documents.Handoff, documents.PassivateAfter = sharding.HandoffTransfer, -1
	write := sharding.Handle(documents, "write", func(text *string, n int) (int, error) {
		*text += strings.Repeat("x", n)
		return len(*text), nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{documents}}, func(c *holdfasttest.Cluster) {
		writeAll := func(n int) {
			for i := range entities {
				if got, err := write.Ask(c.Context(), c, fmt.Sprint(i), n); got != size {
					c.Fatalf("document %d: got %d bytes, %v, want %d", i, got, err, size)
				}
			}
		}
		time.Sleep(settleTime)
		writeAll(size)
		before := liveHeap()
		var updated atomic.Bool
		c.Go(func(context.Context) {
			defer updated.Store(true)
			for node := range 3 {
				c.Replace(node) //nolint:contextcheck // Replace takes no context
				time.Sleep(settleTime)
			}
		})
		peak, allocated := before, []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
		for next := uint64(0); !updated.Load(); time.Sleep(500 * time.Microsecond) {
			synctest.Wait() // a concurrent collection would count new garbage as live
			metrics.Read(allocated)
			if total := allocated[0].Value.Uint64(); total >= next {
				peak, next = max(peak, liveHeap()), total+10e6
			}
		}

		extra := (peak - before) / 1e6
		writeAll(0)
		t.Logf("%d MB before the update, and at most %d MB more during it", before/1e6, extra)
		if extra > 50 {
			c.Errorf("got %d MB beyond the states, want at most 50", extra)
		}
	})
}

// The real memory of queued tells fits the limit, on the sender and the receivers together.
func TestQueuedTellsFitMemoryLimit(t *testing.T) {
	const limit = 64 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	for _, size := range []int{10, 900, 3000, 100_000} {
		var open chan struct{}
		var ran atomic.Int64
		printers := sharding.NewType[int]("printer")
		printPage := sharding.Handle(printers, "print", func(*int, string) (int, error) { <-open; ran.Add(1); return 0, nil })
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{printers}}, func(c *holdfasttest.Cluster) {
			open = make(chan struct{})
			time.Sleep(settleTime)
			before, sent := liveHeap(), int64(0)
			for printPage.Tell(c.Context(), c.Node(0), fmt.Sprint(sent%200), strings.Repeat("x", size)) == nil {
				sent++
			}
			used := liveHeap() - before
			close(open)
			time.Sleep(time.Second)
			t.Logf("%d tells of %d bytes use %d MB", sent, size, used>>20)
			if used > limit*3/4 || ran.Load() != sent {
				c.Errorf("got %d MB for %d tells, of which %d ran, want at most 48 MB and no loss", used>>20, sent, ran.Load())
			}
		})
	}
}
