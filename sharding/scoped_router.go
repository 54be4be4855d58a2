package sharding

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/scope"
)

// scopedRouter is the Router of a function. It adds the function's scope to a call whose context is unrelated, such
// as context.Background().
type scopedRouter struct {
	next  Router
	scope scope.Scope
	// run is nil outside of an entity.
	run *callContext
}

// tracker is implemented by Regions, and by the node that embeds it.
type tracker interface{ tracksInvocations() }

func (*Regions) tracksInvocations() {}

// carryScope returns ctx with the function's scope, unless ctx belongs to other code. The invocation applies only
// until the function has returned.
func (c scopedRouter) carryScope(ctx context.Context) context.Context {
	v := c.scope.Invocation()
	ctx = v.Routed(ctx)
	from := originOf(ctx)
	own := scope.From(ctx)
	switch {
	case from.run != nil || own.Invocation() != nil:
		return ctx
	case v == nil || from.forbidden != nil || v.Closed():
		return c.scope.WithInvocation(nil).Carry(ctx)
	}

	if n := own.Naming(); v.Place() == once.Handler && n.Lane == "" {
		n.Lane = once.CarriedLane
		own = own.WithNaming(n)
	}
	if c.run != nil { // the commands are side effects of the run
		ctx = context.WithValue(ctx, runKey{}, c.run)
	}
	return scope.With(ctx, own.Or(c.scope))
}

// RouteAsk implements Router.
func (c scopedRouter) RouteAsk(ctx context.Context, entityType, id string, m *MethodDef, request any) (reply any, err error) {
	ctx = c.carryScope(ctx)
	if _, tracks := c.next.(tracker); tracks || m.ReadOnly || invocationOf(ctx, m) == nil {
		return c.next.RouteAsk(ctx, entityType, id, m, request)
	}
	err = c.send(ctx, once.Command{To: once.Target{Type: entityType, ID: id}}, m, request, func(ctx context.Context) (err error) {
		reply, err = c.next.RouteAsk(ctx, entityType, id, m, request)
		return err
	})
	return reply, err
}

// RouteTell implements Router.
func (c scopedRouter) RouteTell(ctx context.Context, entityType, id string, m *MethodDef, request any) error {
	ctx = c.carryScope(ctx)
	v := invocationOf(ctx, m)
	if _, tracks := c.next.(tracker); tracks || m.ReadOnly || v == nil {
		return c.next.RouteTell(ctx, entityType, id, m, request)
	}
	if v.Place() == once.Job {
		_, err := c.RouteAsk(ctx, entityType, id, m, request)
		return err
	}
	return c.send(ctx, once.Command{To: once.Target{Type: entityType, ID: id}, Tell: true}, m, request, func(ctx context.Context) error {
		return c.next.RouteTell(ctx, entityType, id, m, request)
	})
}

var _ once.TypeNamer = (*Regions)(nil)

// send derives the ID of a command for a Router that is not a node, such as a test kit.
func (c scopedRouter) send(ctx context.Context, cmd once.Command, m *MethodDef, request any, deliver func(context.Context) error) error {
	cmd.To.Method = m.Name
	if names, ok := c.next.(once.TypeNamer); ok {
		cmd.To.Type = names.TypeName(cmd.To.Type)
	}
	from := originOf(ctx)
	return asError(sendOnce(ctx, scope.From(ctx).Invocation(), cmd, m, from, request, func(from origin) *Error {
		ctx := scope.With(ctx, scope.From(ctx).WithInvocation(nil))
		if from.commandID != "" {
			ctx = CommandID(ctx, from.commandID)
		}
		return failureOf(cmd.To, deliver(ctx))
	}))
}
