package sharding

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
)

// carrier is the Router of a function. It adds the function's invocation, tenant and sources to a call whose
// context is unrelated, such as context.Background().
type carrier struct {
	next Router
	// invocation is nil if the function runs only once.
	invocation *once.Invocation
	// run is nil outside of an entity.
	run    *callContext
	tenant tenant.Scope
}

// tracker is implemented by Regions, and by the node that embeds it.
type tracker interface{ tracksInvocations() }

func (*Regions) tracksInvocations() {}

// carry returns ctx with the tenant and the invocation, unless ctx belongs to other code. The invocation
// applies only until the function has returned.
func (c carrier) carry(ctx context.Context) context.Context {
	ctx = c.invocation.Routed(ctx)
	from, _ := originOf(ctx)
	if from.run != nil || once.From(ctx) != nil {
		return ctx
	}
	if c.run != nil && provenance.From(ctx) == nil {
		ctx = provenance.With(ctx, &c.run.sources)
	}
	if ctx = c.tenant.Carry(ctx); c.invocation == nil || from.forbidden != nil || c.invocation.Closed() {
		return ctx
	}
	if n := once.NamingOf(ctx); c.invocation.Place() == once.Handler && n.Lane == "" {
		n.Lane = once.CarriedLane
		ctx = once.WithNaming(ctx, n)
	}
	if c.run != nil {
		ctx = carriedContext{ctx, c.run}
	}
	return once.With(ctx, c.invocation)
}

// carriedContext counts the commands of an unrelated context as side effects of a run.
type carriedContext struct {
	context.Context //nolint:containedctx // the parent context

	run *callContext
}

// Value implements context.Context.
func (c carriedContext) Value(key any) any {
	switch key.(type) {
	case runKey:
		return c.run
	case commandKey:
		if id, ok := CommandIDFrom(c.Context); ok {
			return id
		}
		return c.run
	}
	return c.Context.Value(key)
}

// RouteAsk implements Router.
func (c carrier) RouteAsk(ctx context.Context, entityType, id string, m *MethodDef, request any) (reply any, err error) {
	ctx = c.carry(ctx)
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
func (c carrier) RouteTell(ctx context.Context, entityType, id string, m *MethodDef, request any) error {
	ctx = c.carry(ctx)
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
func (c carrier) send(ctx context.Context, cmd once.Command, m *MethodDef, request any, deliver func(context.Context) error) error {
	cmd.To.Method = m.Name
	if names, ok := c.next.(once.TypeNamer); ok {
		cmd.To.Type = names.TypeName(cmd.To.Type)
	}
	from, _ := originOf(ctx)
	return asError(sendOnce(ctx, once.From(ctx), cmd, m, from, request, func(from origin) *Error {
		ctx := once.With(ctx, nil)
		if from.commandID != "" {
			ctx = CommandID(ctx, from.commandID)
		}
		return failureOf(cmd.To, deliver(ctx))
	}))
}
