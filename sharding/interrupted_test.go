package sharding_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// The state keeps the changes of a handler that a move or a timeout has interrupted, so a retry must not repeat them.
func TestInterruptedCommandChangesOnce(t *testing.T) {
	slowtest.Skip(t)
	carts := sharding.NewType[int]("cart")
	carts.Shards = 6
	count := sharding.Query(carts, "count", func(n int, _ struct{}) (int, error) { return n, nil })
	add := sharding.HandleContext(carts, "add", func(ctx context.Context, _ string, n *int, _ struct{}) (int, error) {
		*n++
		select {
		case <-time.After(12 * time.Second):
			return *n, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{carts}}, func(c *holdfasttest.Cluster) {
		time.Sleep(15 * time.Second) // the initial rebalancing
		node := c.Node(1)
		send := func(id string, timeout time.Duration) {
			ctx, cancel := context.WithTimeout(sharding.CommandID(c.Context(), "add-book"), timeout)
			defer cancel()
			if _, err := add.Ask(ctx, node, id, struct{}{}); err != nil && !sharding.MayHaveRun(err) {
				c.Errorf("cart %s: got %v, want success or an error that may have run", id, err)
			}
		}

		send("0", time.Second)
		send("0", time.Minute)

		var calls sync.WaitGroup
		for i := 1; i < 20; i++ {
			calls.Go(func() { send(fmt.Sprint(i), time.Minute) })
		}
		time.Sleep(100 * time.Millisecond)
		c.Replace(0)
		calls.Wait()

		for i := range 20 {
			if got, err := count.Ask(c.Context(), c, fmt.Sprint(i), struct{}{}); got != 1 || err != nil {
				c.Errorf("cart %d: got %d items, %v; want 1", i, got, err)
			}
		}
	})
}
