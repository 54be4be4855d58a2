package workflow

import (
	"context"
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
)

// A workflow runs in the tenant scope of the call that has started it. The scope is stored at the end of
// begun.Key, which older nodes copy to each round (see docs/reference/formats.md). They could mistake a new
// field for a renamed one, and refuse to load the workflow.

// keyWith returns a new value for begun.Key.
func keyWith(s tenant.Scope) string {
	if s == "" {
		return newKey()
	}
	return newKey() + " " + string(s)
}

// scope returns the scope in which the workflow was started.
func (b *begun) scope() tenant.Scope {
	_, s, _ := strings.Cut(b.Key, " ")
	return tenant.Scope(s)
}

// scoped returns base with the scope for a call that the function makes with the context user.
func (x *execution) scoped(base, user context.Context) context.Context {
	if x.tenant == "" {
		return base
	}
	return tenant.With(base, x.tenant.Within(user))
}
