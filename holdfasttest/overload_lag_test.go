package holdfasttest_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	starvedSlots   = 4
	starvedLatency = 100 * time.Millisecond
)

// starvingType is an entity type whose store can lose most of its capacity.
type starvingType struct {
	persistence.Bindable

	starved *atomic.Bool
}

func (t starvingType) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	return t.Bindable.BindStore(starvingStore{store, t.starved, make(chan struct{}, starvedSlots)}, o)
}

// starvingStore reports its lack of CPU time as the PostgreSQL store does.
type starvingStore struct {
	journal.Journal

	starved *atomic.Bool
	slots   chan struct{}
}

func (s starvingStore) Unwrap() journal.Journal { return s.Journal }

func (s starvingStore) CPULag() time.Duration {
	if s.starved.Load() {
		return 300 * time.Millisecond
	}
	return 0
}

func (s starvingStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if s.starved.Load() {
		s.slots <- struct{}{}
		defer func() { <-s.slots }()
	}
	time.Sleep(starvedLatency)
	return s.Journal.Append(ctx, batch)
}

// A node recognizes a flood at a constant concurrency only if it passes its store's lag to the gate.
func TestOverloadOfStarvedStore(t *testing.T) {
	t.Parallel()
	const clients, timeout, duration = 200, 3 * time.Second, time.Minute
	counters := persistence.NewState[int]("counter")
	add := persistence.Update(counters, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
	starved := new(atomic.Bool)

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{starvingType{counters, starved}}}, func(c *holdfasttest.Cluster) {
		starved.Store(false)
		began := time.Now().Add(time.Second)
		time.AfterFunc(time.Until(began), func() { starved.Store(true) })

		var served atomic.Int64
		var running sync.WaitGroup
		for i := range clients {
			running.Go(func() {
				for time.Since(began) < duration {
					next := time.Now().Add(time.Second) // a rejected client backs off
					ctx, cancel := context.WithTimeout(c.Context(), timeout)
					_, err := add.Ask(ctx, c, fmt.Sprint(i), 1)
					cancel()
					if err != nil {
						time.Sleep(time.Until(next))
					} else if starved.Load() {
						served.Add(1)
					}
				}
			})
		}
		running.Wait()
		starved.Store(false)

		capacity := int64(starvedSlots * duration / starvedLatency)
		if got, want := served.Load(), capacity*3/4; got < want {
			c.Errorf("got %d calls served in time, want at least %d of the possible %d", got, want, capacity)
		}
	})
}
