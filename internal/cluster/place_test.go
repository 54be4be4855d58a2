package cluster

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

func TestShardsOfANewClusterMoveFasterThanLaterOnes(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		r.drain = time.Second
		r.change = func(c *Config) { c.Moves = 1 }
		first := r.boot(addr(1))
		first.mustForm()
		// mostMoving returns the highest number of shards that move at a time until the nodes share all.
		mostMoving := func(nodes ...*node) (most int) {
			r.await(testTimeout, "the nodes share the shards", func() bool {
				now, owners := 0, map[any]int{}
				rows, _ := first.Shards("account")
				for _, row := range rows {
					if row.State == placement.Moving {
						now++
					}
					owners[row.Owner]++
				}
				most = max(most, now)
				return served(nodes...) && owners[nodes[len(nodes)-1].self.ID] == testShards/len(nodes)
			})
			return most
		}
		second := r.join(addr(2), first)
		if got := mostMoving(first, second); got != testShards/2 {
			t.Errorf("after the start %d shards moved at a time, want the half of %d that the second node gets", got, testShards)
		}

		time.Sleep(freshFor)
		if got := mostMoving(first, second, r.join(addr(3), first)); got != 1 {
			t.Errorf("later %d shards moved at a time, want 1 as Config.Moves says", got)
		}
	})
}
