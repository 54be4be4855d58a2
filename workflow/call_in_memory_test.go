package workflow_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// An in-memory entity does not repeat an interrupted command, so the short timeout of a first attempt must not apply.
func TestSlowInMemoryCommand(t *testing.T) {
	slowtest.Skip(t)
	counters := sharding.NewType[int]("counter")
	add := sharding.HandleContext(counters, "add", func(ctx context.Context, _ string, n *int, by int) (int, error) {
		select {
		case <-time.After(7 * time.Second):
			*n += by
			return *n, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	})
	flows := workflow.New("flow", func(ctx context.Context, w *workflow.Run, by int) (int, error) { return add.Ask(ctx, w, "a", by) })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{counters, flows}}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
		defer cancel()
		if got, err := flows.Run(ctx, c, "7", 1); got != 1 || err != nil {
			c.Errorf("got %d, %v; want 1", got, err)
		}
	})
}
