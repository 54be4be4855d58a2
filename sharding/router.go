package sharding

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/scope"
)

type routerKey struct{}

// RouterOf returns the Router of the current node, so that an entity can call other
// entities without holding a reference to the node. ctx must be the context passed to a
// handler, a reminder, an effect or a daemon process:
//
//	persistence.Effect(orders, func(ctx context.Context, r persistence.Result[Order], events []Event) {
//		_ = reserve.Tell(ctx, sharding.RouterOf(ctx), r.State.Item, Reserve{r.ID})
//	})
//
// In a function that may run again, the Router assigns each command a derived ID, whatever context the
// command is sent with; see [CommandID]. To get the node itself, use holdfast.NodeOf.
//
// For any other context, RouterOf returns a Router whose calls fail with Unavailable and
// do not run.
func RouterOf(ctx context.Context) Router {
	r, ok := ctx.Value(routerKey{}).(Router)
	if !ok {
		return nowhere{}
	}

	s := scope.From(ctx)
	v, unconfined := s.Invocation(), s.Access() == scope.NoTenant() || s.Access().Lifted()
	run, _ := ctx.Value(runKey{}).(*callContext)
	tracksSources := run != nil && run.sources.InEntity && !run.sources.FromState && run.entity.host.slot.region.regions.hasErasable

	// A wrapper is needed only to carry an invocation, a tenant or the reply's sources. A workflow has its own Router.
	if (v == nil && unconfined && !tracksSources) || (v != nil && v.Place() == once.Workflow) {
		return r
	}
	if c, ok := r.(scopedRouter); ok {
		r = c.next
	}

	c := scopedRouter{r, s, run}
	if node, ok := once.Bind(r, c.carryScope).(Router); ok { // programs assert that it is a *holdfast.Node
		return node
	}
	return c
}

// withRouter returns a parent for the contexts of the node's functions. It has the Router, and a scope that allows no
// calls until it is replaced.
func (r *Regions) withRouter(ctx context.Context) context.Context {
	ctx = scope.With(ctx, scope.Scope{})
	if r.cfg.Router != nil {
		return context.WithValue(ctx, routerKey{}, r.cfg.Router)
	}
	return context.WithValue(ctx, routerKey{}, r)
}

// nowhere is the Router of a ctx that belongs to no node.
type nowhere struct{}

var errNowhere = errors.New("sharding.RouterOf was called with a ctx that does not belong to an entity: use the handler's ctx, or call through a node")

// RouteAsk implements Router.
func (nowhere) RouteAsk(_ context.Context, entityType, id string, _ *MethodDef, _ any) (any, error) {
	return nil, &Error{Code: Unavailable, Type: entityType, ID: id, Err: errNowhere}
}

// RouteTell implements Router.
func (nowhere) RouteTell(_ context.Context, entityType, id string, _ *MethodDef, _ any) error {
	return &Error{Code: Unavailable, Type: entityType, ID: id, Err: errNowhere}
}
