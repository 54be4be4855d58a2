//go:build system

package moves

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// If the new nodes of an update join first, the shards move in many rounds. The late rounds also wait for idle shards.
func TestNestedAsksInLongUpdate(t *testing.T) {
	const clients = 600
	j := newJobs()
	j.Shards = sharding.DefaultShards
	var startAt atomic.Int64
	configure := func(_ int, c *holdfast.Config) {
		c.AppVersion = "1"
		if at := startAt.Load(); at != 0 {
			c.AppVersion = "2"
			time.Sleep(time.Until(time.Unix(0, at)))
		}
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 4, Entities: []sharding.Entity{j.Type}, Configure: configure}, func(c *holdfasttest.Cluster) {
		start := time.Now().Add(time.Minute) // by then, no shard counts as newly assigned
		startAt.Store(start.UnixNano())
		for _, node := range []int{2, 3} {
			if err := c.Node(node).Shutdown(c.Context()); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(time.Until(start) - 2*time.Second)

		// Each client has its own shard, which is idle between its calls.
		var failed atomic.Int32
		var running sync.WaitGroup
		ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
		defer cancel()
		for shard := range clients {
			ids := findInShard(j, shard, 2)
			running.Go(func() {
				for ctx.Err() == nil && c.Node(0).Running()+c.Node(1).Running() > 0 {
					time.Sleep(rand.N(time.Second))
					if _, err := j.run.Ask(ctx, c.Node(0), ids[0], job{Before: 1500 * ms, Asks: ids[1]}); err != nil {
						failed.Add(1)
					}
				}
			})
		}

		running.Wait()
		t.Logf("the update took %v", time.Since(start))
		if failed.Load() > 0 || ctx.Err() != nil {
			c.Errorf("got %d failed calls and %v, want no failure", failed.Load(), ctx.Err())
		}
	})
}

// findInShard returns n IDs of entities in the shard.
func findInShard(j *jobs, shard, n int) (ids []string) {
	for i := 0; len(ids) < n; i++ {
		if id := fmt.Sprint(i); sharding.ShardOf(id, j.Shards) == shard {
			ids = append(ids, id)
		}
	}
	return ids
}
