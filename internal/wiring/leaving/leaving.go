// Package leaving passes facts from the packages cluster and coordinatedshutdown to a leaving node, without exported
// methods. The node uses them to limit its wait to hand over the vote.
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

// Vote has the reasons why the other members need a node's vote. The zero value means that they do not.
type Vote struct {
	// Silent is set if another voter does not respond.
	Silent bool
	// Decisive is set if the responsive voters that stay are not a majority.
	Decisive bool
}

// A Voter is embedded in cluster.Cluster.
type Voter struct{ check func(context.Context) Vote }

// NewVoter returns a Voter that calls check.
func NewVoter(check func(context.Context) Vote) *Voter { return &Voter{check} }

func (v *Voter) vote(ctx context.Context) Vote { return v.check(ctx) }

type embedsVoter interface {
	vote(ctx context.Context) Vote
}

// CheckVote probes the voters of a *cluster.Cluster.
func CheckVote(ctx context.Context, c embedsVoter) Vote { return c.vote(ctx) }
