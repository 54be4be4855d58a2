package admission

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
)

// TellTimeout is how long an accepted tell may wait.
const TellTimeout = 5 * time.Minute

// Caller describes the call on whose behalf an operation runs.
type Caller struct {
	// Deadline is when the caller stops waiting. It may be zero.
	Deadline time.Time
	// Tenant is the result of [TenantOf] for the call.
	Tenant string
	// Waited is the time that the call has already spent in its entity's mailbox.
	Waited time.Duration
	// Started is set for work that is part of a call that has already had effects,
	// or has been accepted and cannot be retried.
	// It runs before other work, and an overloaded flow drops it only if it would not finish in half of its timeout.
	Started bool
	// Invested is set for work whose rejection would waste earlier operations of its call.
	// It runs before new work, but is rejected if too much work of its own priority is waiting.
	Invested bool
	// Upstream is set for work that leads to further calls, which the gate cannot tell from new
	// ones. It runs after other new work, so that the store spends no time on requests that
	// would be rejected later.
	Upstream bool
	// Patient is set for an accepted tell, which is lost if it gives up. It may wait for [TellTimeout].
	Patient bool
	// Activated is set if the call has started its entity.
	Activated bool
	// Left reports whether the caller has stopped waiting before its deadline. It may be nil.
	Left func() bool
	// Ran is set if the operation stores the result of a function, and so must run even after the deadline.
	Ran bool
	// Done is closed when the entity can no longer run on this node.
	Done <-chan struct{}
}

// CallerKey is the context key of a [Caller].
type CallerKey struct{}

// CallerOf returns the Caller in ctx, or else one that is derived from ctx itself.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(CallerKey{}).(Caller); ok {
		return c
	}
	deadline, _ := ctx.Deadline()
	return Caller{Deadline: deadline, Tenant: TenantOf(scope.From(ctx).Access().Tenant()), Done: ctx.Done(), Left: func() bool { return ctx.Err() != nil }}
}

// TenantOf returns the key under which [Shares] counts the calls of a scope.
func TenantOf(s tenant.Scope) string { return string(tenant.Owner(string(s))) }
