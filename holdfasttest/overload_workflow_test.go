//go:build system

package holdfasttest_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Accepted workflows take priority over new ones, so a flood of starts neither slows them down nor
// leaves a backlog.
func TestOverloadByWorkflowStarts(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const (
		operations = 200
		// A workflow takes a load and four writes, and each of its two calls takes a write.
		capacity = operations / 7
		accounts = 200
	)
	counters := persistence.NewState[int]("counter")
	counters.PassivateAfter = time.Hour
	add := persistence.Update(counters, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
	var next, finished atomic.Int64
	transfers := workflow.New("transfer", func(ctx context.Context, w *workflow.Run, n int64) (int, error) {
		if _, err := add.Ask(ctx, w, fmt.Sprint(n%accounts), -1); err != nil {
			return 0, err
		}
		defer finished.Add(1)
		return add.Ask(ctx, w, fmt.Sprint((n+accounts/2)%accounts), 1)
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{counters, transfers}}, func(c *holdfasttest.Cluster) {
		time.Sleep(20 * time.Second) // entities that move must be loaded again
		for i := range accounts {
			if _, err := add.Ask(c.Context(), c, fmt.Sprint(i), 1); err != nil {
				c.Fatal(err)
			}
		}

		nodes := [2]sharding.Router{c.Node(0), c.Node(1)}
		start := func(ctx context.Context) error {
			n := next.Add(1)
			return transfers.Start(ctx, nodes[n%2], fmt.Sprint(n), n)
		}
		c.Overload(operations, time.Hour)
		offer(c, 10*capacity, 10*time.Second, start)
		before := finished.Load()
		offer(c, 10*capacity, 5*time.Second, start)
		if got, want := finished.Load()-before, int64(4*capacity); got < want {
			c.Errorf("got %d workflows finished in 5 s of overload, want at least %d", got, want)
		}

		offer(c, capacity/2, 2*time.Second, start)
		calm := offer(c, capacity/2, 5*time.Second, start)
		time.Sleep(10 * time.Second) // all clients have finished by then
		if calm.served.Load() != calm.sent.Load() {
			c.Errorf("after the overload, got %d of %d workflows started", calm.served.Load(), calm.sent.Load())
		}
	})
}
