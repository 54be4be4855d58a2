package workflow

import (
	"context"
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// A workflow runs in the tenant scope of the call that has started it. The scope is stored at the end of
// begun.Key, which older nodes copy to each round (see docs/internals/formats.md). They could mistake a new
// field for a renamed one, and refuse to load the workflow.

// keyWith returns the value for begun.Key.
func keyWith(key string, s tenant.Scope) string {
	if s == "" {
		return key
	}
	return key + " " + string(s)
}

// scopeOf returns the scope in which the workflow was started.
func scopeOf(b *history.Begun) tenant.Scope {
	_, s, _ := strings.Cut(b.Key, " ")
	return tenant.Scope(s)
}

// withCallScope returns base with the scope for a call that the function makes with the context user.
func (x *execution) withCallScope(base, user context.Context) context.Context {
	access := scope.Tenant(x.tenant)
	if scope.From(user).Access().Lifted() {
		access = scope.NoTenant()
	}
	return scope.With(base, scope.New(access, nil, nil, nil))
}

// withFunctionScope returns the context for the workflow's function, a branch or a Step. ctx may come from the user,
// who can turn off the tenant check for all of that code.
func (x *execution) withFunctionScope(ctx context.Context, v *once.Invocation) context.Context {
	access := scope.From(ctx).Access().Or(scope.Tenant(x.tenant))
	return scope.With(ctx, scope.New(access, scope.Invoked(v), nil, nil))
}
