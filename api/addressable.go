package api

import (
	"context"
	"net/http"
	"slices"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// addressable is the Router of a function route. It rejects a command that would create an entity whose routes reject its
// ID, such as "bob " from the body of a request. No client could reach that entity afterwards.
type addressable struct {
	sharding.Router

	mux *Mux
}

// RouteAsk implements sharding.Router.
func (a addressable) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) (any, error) {
	if err := a.check(ctx, entityType, id, m); err != nil {
		return nil, err
	}
	return a.Router.RouteAsk(ctx, entityType, id, m, q)
}

// RouteTell implements sharding.Router.
func (a addressable) RouteTell(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) error {
	if err := a.check(ctx, entityType, id, m); err != nil {
		return err
	}
	return a.Router.RouteTell(ctx, entityType, id, m, q)
}

func (a addressable) check(ctx context.Context, entityType, id string, m *sharding.MethodDef) error {
	if m.Transaction != nil {
		for _, step := range m.Transaction.Steps {
			if err := a.check(ctx, step.Type, step.ID, step.Method); err != nil {
				return err
			}
		}
		return nil
	}

	inPath := id
	if CallerOf(ctx).Tenant != "" {
		_, inPath = SplitID(id)
	}
	invalid := checkID(inPath)
	if invalid == nil || m.ReadOnly || !a.mux.hasIDRoute(entityType) {
		return nil
	}

	switch exists, err := a.exists(ctx, entityType, id, m); {
	case sharding.CodeOf(err) == sharding.Malformed:
		return err
	case err != nil:
		return existenceError(err)
	case exists:
		return nil
	}
	return &sharding.Error{Code: sharding.Malformed, Type: entityType, ID: id, Err: invalid}
}

// checkRouteID is like checkID, but accepts the ID of an existing entity. Entities and workflows can create one with any
// ID, and its data must not be out of reach.
//
//nolint:contextcheck,nolintlint // r has the context; the linter reads this at the callers
func (m *Mux) checkRouteID(r *http.Request, rt *route, id string) error {
	invalid := checkID(id)
	if invalid == nil || m.node == nil || m.node.Journal() == nil || !utf8.ValidString(id) {
		return invalid
	}
	id = CallerOf(r.Context()).Scope(id)
	method := m.node.MethodOf(rt.entity, rt.name)
	if method == nil || m.streamOf(rt.entity, id).Check() != nil {
		return invalid
	}

	ctx, cancel := m.callContext(r)
	defer cancel()
	switch exists, err := (addressable{mux: m}).exists(ctx, rt.entity, id, method); {
	case err != nil && sharding.CodeOf(err) != sharding.Malformed:
		return existenceError(err)
	case exists:
		return nil
	}
	return invalid
}

// existenceError does not wrap the error of the check, because the command itself has not run.
func existenceError(err error) error {
	return sharding.Errorf(sharding.Unavailable, "check whether the entity exists: %s", err.Error())
}

// exists reports whether an entity has stored data or, if its type is not durable, is in memory. m is one of its methods.
func (a addressable) exists(ctx context.Context, entityType, id string, m *sharding.MethodDef) (bool, error) {
	node := a.mux.node
	stored := persistence.NewInspector(&sharding.Definition{Methods: map[string]*sharding.MethodDef{m.Name: m}}, node.Journal())
	if stored == nil {
		return services.Of(node).InMemory(ctx, entityType, id)
	}
	if node.Journal() == nil { // this node only calls the type, and must not lock its existing entities out
		return true, nil
	}

	exists, erased, err := stored.Exists(ctx, id)
	return exists || erased, err
}

// hasIDRoute reports whether a route addresses the entities of a type by their IDs.
func (m *Mux) hasIDRoute(entityType string) bool {
	return slices.ContainsFunc(m.routes, func(rt *route) bool {
		return rt.hasID && !rt.isFunction() && m.node.TypeName(rt.entity) == m.node.TypeName(entityType)
	})
}
