// Package waits has workflows that wait for an entity.
package waits

import (
	"context"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var (
	paid = persistence.Query(persistence.NewState[bool]("order"), "paid", func(paid bool, _ int) (bool, error) { return paid, nil })
	mail interface{ Send() }
)

func isTrue(b bool) bool { return b }

func await(ctx context.Context) (bool, error) {
	return paid.Until(ctx, sharding.RouterOf(ctx), "1", 0, isTrue) // want `only waits for an entity`
}

var _ = workflow.New("order", func(ctx context.Context, w *workflow.Run, id string) (bool, error) {
	_, _ = workflow.Step(ctx, w, "watch", func(ctx context.Context) (bool, error) {
		for ok, err := range paid.Watch(ctx, sharding.RouterOf(ctx), id, 0) { // want `call Until with the workflow's Run`
			if ok || err != nil {
				return ok, err
			}
		}
		return false, ctx.Err()
	})
	_, _ = workflow.Step(ctx, w, "helper", func(ctx context.Context) (bool, error) { return await(ctx) })
	_, _ = workflow.Step(ctx, w, "sends", func(ctx context.Context) (bool, error) {
		mail.Send()
		return paid.Until(ctx, sharding.RouterOf(ctx), id, 0, isTrue)
	})
	_, _ = workflow.Step(ctx, w, "limited", func(ctx context.Context) (bool, error) {
		return paid.Until(ctx, sharding.RouterOf(ctx), id, 0, isTrue)
	}, workflow.Attempts(3))
	return paid.Until(ctx, w, id, 0, isTrue)
})
