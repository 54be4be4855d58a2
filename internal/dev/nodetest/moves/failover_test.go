package moves

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Busy durable shards move to a new node without the wait for idleness only soon after a failover. No move loses a tell.
func TestRebalanceAfterFailover(t *testing.T) {
	const entities, backlog, each = 30, 20, 700 * ms
	for name, tt := range map[string]struct {
		crash, hurried bool
		replaceAfter   time.Duration
	}{
		"soon after a crash":    {crash: true, replaceAfter: 30 * time.Second, hurried: true},
		"long after a crash":    {crash: true, replaceAfter: 90 * time.Second},
		"soon after a shutdown": {replaceAfter: 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			imports, addRow := newImports()
			imports.Shards = 3
			var startAt atomic.Int64
			awaitStart := func(int, *holdfast.Config) { time.Sleep(time.Until(time.Unix(0, startAt.Load()))) }

			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{imports}, Configure: awaitStart}, func(kit *holdfasttest.Cluster) {
				c := &cluster{Cluster: kit, owner: 2, via: kit.Node(0)}
				time.Sleep(2 * time.Second) // for the first rebalance
				start := time.Now().Add(tt.replaceAfter)
				startAt.Store(start.UnixNano())
				if tt.crash {
					c.Kill(c.owner)
				} else {
					c.stopOwner(c.Context())
				}

				time.Sleep(time.Until(start))
				for i := range entities * backlog {
					c.check(addRow.Tell(c.Context(), c.via, fmt.Sprint(i%entities), each))
				}
				for time.Since(start) < time.Minute && (c.Node(2) == nil || c.Node(2).Running() == 0) {
					time.Sleep(50 * ms)
				}

				// A backlog runs for 5 s, after a wait of 3 s unless the move hurries.
				if took := time.Since(start); (took < 8*time.Second) != tt.hurried {
					c.Errorf("the new node has a shard after %v, want a hurried move: %t", took, tt.hurried)
				}

				time.Sleep(backlog * each)
				for i := range entities {
					if got, err := addRow.Ask(c.Context(), c.via, fmt.Sprint(i), 0); got != backlog+1 {
						c.Errorf("entity %d: got %d rows and %v, want %d", i, got, err, backlog+1)
					}
				}
			})
		})
	}
}
