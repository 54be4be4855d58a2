// Package leaving passes the plan of a shutdown from package coordinatedshutdown to the node, which uses it to limit its
// wait to hand over the vote.
package leaving

import (
	"context"
	"time"
)

// Plan describes a running shutdown.
type Plan struct {
	// Deadline is the configured deadline, or the caller's deadline if it is earlier.
	Deadline time.Time
	// PendingTasks returns the time limits of the tasks that have yet to start, by phase and in the order of registration.
	PendingTasks func() map[string][]time.Duration
}

type planKey struct{}

// WithPlan returns a context for the tasks of a shutdown.
func WithPlan(ctx context.Context, p Plan) context.Context {
	return context.WithValue(ctx, planKey{}, p)
}

// PlanOf returns the plan in the context of a shutdown task.
func PlanOf(ctx context.Context) Plan {
	p, _ := ctx.Value(planKey{}).(Plan)
	return p
}
