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
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// groups sends calls to one node, several at a time, as a client that fans out does.
type groups struct {
	call    func() error
	running sync.WaitGroup
}

// A tally counts the failed calls, those of them that were not rejected, and the calls that have succeeded within a second.
type tally struct{ failed, late, quick atomic.Int64 }

func declarePure(t *persistence.Type[int, int]) sharding.Method[int, int] {
	return persistence.Handle(t, "add", func(_, d int) ([]int, error) { return []int{d}, nil }, func(n int) int { return n })
}

// declareWithContext declares a handler that may have effects, so its write cannot be dropped once it has run.
func declareWithContext(t *persistence.Type[int, int]) sharding.Method[int, int] {
	return persistence.HandleResult(t, "add", func(_ context.Context, _ persistence.Result[int], d int) ([]int, error) {
		return []int{d}, nil
	}, func(r persistence.Result[int]) int { return r.State })
}

// runGroups runs a test with loaded entities, on a store with the given capacity per second.
func runGroups(t *testing.T, capacity int, declare func(*persistence.Type[int, int]) sharding.Method[int, int], test func(g *groups)) {
	const entities = 1200
	accounts := persistence.NewType("account", func(n, d int) int { return n + d })
	accounts.PassivateAfter = time.Hour
	add := declare(accounts)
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
				started := time.Now()
				if err := g.call(); err != nil {
					out.failed.Add(1)
					if sharding.CodeOf(err) != sharding.Overloaded {
						out.late.Add(1)
					}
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
	t.Run("10", func(t *testing.T) { testGroupsAfterSpike(t, 10, 250*ms) })
	t.Run("50", func(t *testing.T) { testGroupsAfterSpike(t, 50, 900*ms) })
}

func testGroupsAfterSpike(t *testing.T, size int, every time.Duration) {
	const capacity = 200
	runGroups(t, capacity, declarePure, func(g *groups) {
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
	runGroups(t, capacity, declarePure, func(g *groups) {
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

// A flood is not mistaken for a group when the queue empties. Its handlers would run, and their writes would be late.
func TestFloodIsNoGroup(t *testing.T) {
	const capacity, seconds = 100, 20
	for name, flood := range map[string]struct {
		size  int
		every time.Duration
	}{"steady": {10, 10 * ms}, "in waves": {300, 800 * ms}} {
		t.Run(name, func(t *testing.T) {
			runGroups(t, capacity, declareWithContext, func(g *groups) {
				g.offer(flood.size, flood.every, 15*time.Second)
				calls := g.offer(flood.size, flood.every, seconds*time.Second)
				g.running.Wait()

				quick, late := 100*calls.quick.Load()/(capacity*seconds), 100*calls.late.Load()/(capacity*seconds)
				if quick < 60 || late > 10 {
					t.Errorf("got %d%% of the capacity for quick calls and %d%% for late ones, want at least 60%% and at most 10%%", quick, late)
				}
			})
		})
	}
}
