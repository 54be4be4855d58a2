package roles_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// versioned returns a cluster whose nodes start with the app version that is current at that time.
func versioned(size int, version *atomic.Int64, e sharding.Entity) holdfasttest.Config {
	return holdfasttest.Config{Runs: 1, Nodes: size, Entities: []sharding.Entity{e}, Configure: func(_ int, c *holdfast.Config) {
		c.AppVersion = fmt.Sprint(42 + version.Load())
	}}
}

func TestRollbackSpreadsEntities(t *testing.T) {
	slowtest.Skip(t)
	const entities = 600
	for _, size := range []int{3, 6} {
		rooms, _ := newRooms()
		rooms.Role, rooms.Shards = "", 60
		var version atomic.Int64
		holdfasttest.Run(t, versioned(size, &version, rooms), func(c *holdfasttest.Cluster) {
			time.Sleep(5 * time.Second)
			version.Add(-1)
			for i := range size {
				c.Replace(i)
				owned, most := map[any]int{}, 0
				for id := range entities {
					owner := c.Node(i).Owner("room", fmt.Sprint(id))
					owned[owner]++
					most = max(most, owned[owner])
				}
				if limit := 2 * entities / size; most > limit {
					c.Errorf("after %d of %d nodes, one has %d entities, want at most %d", i+1, size, most, limit)
				}
			}
		})
	}
}

// Entities that have reached the new version keep its methods when their node leaves during the update.
func TestNewMethodAfterNewNodeLeaves(t *testing.T) {
	slowtest.Skip(t)
	type added struct{ N int }
	release := func(methods ...string) (_ sharding.Entity, last sharding.Method[int, int]) {
		accounts := persistence.NewType("account", func(sum int, e added) int { return sum + e.N })
		for _, name := range methods {
			last = persistence.Handle(accounts, name, func(_, n int) ([]added, error) { return []added{{n}}, nil }, func(sum int) int { return sum })
		}
		return accounts, last
	}
	before, _ := release("pay")
	after, refund := release("pay", "refund")
	var version atomic.Int64
	holdfasttest.Run(t, versioned(5, &version, before), func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		version.Add(1)
		c.Replace(0, after)
		c.Replace(1, after)
		var ids []string
		for i := range 100 {
			if id := fmt.Sprint(i); c.Node(0).Owner("account", id) == c.Node(0).Self().ID {
				ids = append(ids, id)
			}
		}

		if len(ids) == 0 {
			c.Fatal("the first new node has no accounts")
		}
		c.Replace(0)
		for _, id := range ids {
			if got, err := refund.Ask(c.Context(), c.Node(1), id, 1); got != 1 {
				c.Fatalf("account %s: got %d, %v, want 1", id, got, err)
			}
		}
	})
}
