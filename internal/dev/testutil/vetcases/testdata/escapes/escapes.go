package escapes

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var (
	node     *holdfast.Node
	accounts = persistence.NewState[int]("account")
	add      = persistence.Update(accounts, "add", func(s, n int) (int, error) { return s + n, nil }, func(s int) int { return s })
	read     = persistence.Query(accounts, "read", func(s, _ int) (int, error) { return s, nil })
)

var _ = workflow.New("pay", func(ctx context.Context, w *workflow.Run, id string) (int, error) {
	_, _ = add.Ask(ctx, w, id, 1)
	_, _ = add.Ask(ctx, node, id, 1) // want `workflow code calls an entity through the node, so a replay may differ; pass the \*workflow.Run`
	return workflow.Step(ctx, w, "pay", func(step context.Context) (int, error) {
		_, _ = add.Ask(step, node, id+w.ID(), 1)
		_, _ = add.Ask(step, w, id, 1)   // want `the Step uses w to start another step`
		return add.Ask(ctx, node, id, 1) // want `the Step uses the workflow's context ctx`
	})
})

var _ = schedule.New("nightly", "@daily", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error {
	own, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, _ = add.Ask(own, r, "a", 1)
	_, _ = read.Ask(own, node, "a", 0)
	_, _ = add.Ask(sharding.CommandID(own, sharding.Key(ctx)), node, "a", 1)
	_, err := add.Ask(own, node, "a", 1) // want `the call has neither the function's context nor its router`
	return err
})

var _ = schedule.New("hourly", "@hourly", "UTC", func(context.Context, sharding.Router, time.Time) error { return bump(2) })

func bump(times int) error {
	if times > 1 {
		_ = bump(times - 1)
	}
	_, err := add.Ask(context.Background(), node, "a", 1) // want `the call has neither`
	return err
}

// seed is not called by a function that may run again.
func seed() { _, _ = add.Ask(context.Background(), node, "a", 1) }
