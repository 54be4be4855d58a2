//go:build overload

package overload_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// groups sends calls to one node, several at a time, as a client that fans out does.
type groups struct {
	call    func() error
	running sync.WaitGroup
}

// A tally counts the failed calls, and the calls that have succeeded within a second.
type tally struct{ failed, quick atomic.Int64 }

// runGroups runs a test with loaded entities, on a store with the given capacity per second.
func runGroups(t *testing.T, capacity int, test func(g *groups)) {
	const entities = 1200
	accounts, add := counter("account")
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}}, func(c *holdfasttest.Cluster) {
		var next atomic.Int64
		g := &groups{call: func() error {
			ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
			defer cancel()
			_, err := add.Ask(ctx, c.Node(0), fmt.Sprint(next.Add(1)%entities), 1)
			return err
		}}
		for range entities {
			if err := g.call(); err != nil {
				c.Fatal(err)
			}
		}

		c.Overload(capacity, time.Hour)
		test(g)
	})
}

// offer starts a group of calls at each interval, for the duration d. The tally is complete once all calls have returned.
func (g *groups) offer(size int, every, d time.Duration) *tally {
	var out tally
	for range d / every {
		for range size {
			g.running.Go(func() {
				if started := time.Now(); g.call() != nil {
					out.failed.Add(1)
				} else if time.Since(started) < time.Second {
					out.quick.Add(1)
				}
			})
		}
		time.Sleep(every)
	}
	return &out
}

// After a spike, a store at a quarter of its capacity serves every call. The single calls between the groups lower the
// gate's limit, so most of a group has to wait.
func TestGroupsAfterSpike(t *testing.T) {
	const capacity, size, every = 200, 10, 250 * ms
	runGroups(t, capacity, func(g *groups) {
		g.running.Go(func() { g.offer(1, 90*ms, 85*time.Second) })
		before := g.offer(size, every, 7*time.Second)
		spike := g.offer(1, time.Second/(3*capacity), 8*time.Second)
		g.offer(size, every, 7*time.Second)
		after := g.offer(size, every, time.Minute)
		g.running.Wait()

		if before.failed.Load() > 0 || spike.failed.Load() == 0 || after.failed.Load() > 0 {
			t.Errorf("got %d failures before the spike, %d during it, and %d more than 7s after it; want them only during it",
				before.failed.Load(), spike.failed.Load(), after.failed.Load())
		}
	})
}

// A flood that arrives in groups is still rejected, also after a lull, so that the other calls succeed quickly.
func TestFloodInGroups(t *testing.T) {
	const capacity, size, every, seconds = 100, 50, 200 * ms, 20
	runGroups(t, capacity, func(g *groups) {
		g.offer(size, every, 12*time.Second)
		first := g.offer(size, every, seconds*time.Second)
		g.offer(4, every, 2*time.Second)
		g.offer(size, every, 4*time.Second)
		second := g.offer(size, every, seconds*time.Second)
		g.running.Wait()

		for i, flood := range []*tally{first, second} {
			if got := 100 * flood.quick.Load() / (capacity * seconds); got < 80 {
				t.Errorf("flood %d: got %d%% of the capacity, want at least 80%%", i+1, got)
			}
		}
	})
}
