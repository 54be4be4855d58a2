//go:build overload

package overload_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Workers whose calls need 7 of their 10 s do not keep an overload going after a flood has started it.
func TestWorkersAfterFlood(t *testing.T) {
	accounts, add := counter("account")
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}}, func(c *holdfasttest.Cluster) {
		const workers, flood = 280, 2000
		node := c.Node(0)
		try := func(ctx context.Context, id int) bool {
			_, err := add.Ask(ctx, node, fmt.Sprint(id), 1)
			return err == nil
		}
		for id := range workers + flood {
			try(c.Context(), id)
		}

		c.Overload(40, time.Hour)
		var late atomic.Int64
		began := time.Now()
		for id := range workers {
			c.Go(func(ctx context.Context) {
				for time.Since(began) < 3*time.Minute {
					if try(ctx, id) {
						continue
					}
					if time.Since(began) > 2*time.Minute {
						late.Add(1)
					}
					time.Sleep(time.Second + time.Duration(id)*ms)
				}
			})
		}

		for id := range flood {
			c.Go(func(ctx context.Context) { try(ctx, workers+id) })
			time.Sleep(10 * ms)
		}
		time.Sleep(3 * time.Minute)
		if late.Load() > 0 {
			c.Errorf("got %d failures more than 100 s after the flood, want none", late.Load())
		}
	})
}
