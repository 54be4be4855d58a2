package sharding

import (
	"context"
	"errors"
)

// Through returns a context whose calls must be sent through r. Package workflow uses it
// to ensure that every call is recorded in the workflow's history.
//
// [RouterOf] returns r for the new context. If code passes that context directly to the
// node's Router, the call fails with Malformed, and why is the text of the error. This
// also applies to r itself, so r must forward calls to the node with a different
// context.
//
// An empty why turns this check off, even if an earlier Through turned it on for ctx.
func Through(ctx context.Context, r Router, why string) context.Context {
	c := &throughContext{Context: ctx, router: r}
	if why != "" {
		c.why = errors.New(why)
	}
	return c
}

type throughContext struct {
	context.Context //nolint:containedctx // it is a ctx itself; this one is its parent

	router Router
	why    error
}

// Value implements context.Context. It returns c itself for runKey and commandKey. Every
// call looks up these keys, so it finds c without an additional lookup.
func (c *throughContext) Value(key any) any {
	switch key.(type) {
	case routerKey:
		return c.router
	case runKey, commandKey:
		return c
	}
	return c.Context.Value(key)
}

// InCall reports whether ctx belongs to a handler that is currently running in an entity.
// If so, waiting for another call with ctx blocks that entity.
func InCall(ctx context.Context) bool {
	from, _ := originOf(ctx)
	return from.callers() != nil
}
