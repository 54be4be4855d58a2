package persistencetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/sharding"
)

// CallThrough lets the kit's entities call other entities through r. Inside a command or a
// reminder, sharding.RouterOf then sends calls to r. To call entities of one other type, pass the
// [Kit] for that type. To call multiple types, pass a kit from package workflowtest.
func (k *Kit[S, E]) CallThrough(r sharding.Router) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.others = r
}

// routerFor returns the Router of an entity that is called with ctx.
func (k *Kit[S, E]) routerFor(ctx context.Context) sharding.Router {
	none := sharding.RouterOf(context.Background())                    //nolint:contextcheck // the result for a ctx without a Router
	if own := sharding.RouterOf(ctx); k.others == nil && own != none { // the test has set it
		return own
	}
	return calls{k.others, k.def.Name}
}

// calls is the Router that the entities of a type use.
type calls struct {
	others sharding.Router
	own    string
}

var errNoRouter = errors.New("the kit runs one type: say with Kit.CallThrough where the calls to others go")

func (c calls) check(entityType, id string) error {
	switch {
	case entityType == c.own:
		return &sharding.Error{Code: sharding.Cycle, Type: entityType, ID: id, Err: fmt.Errorf("the kit runs one entity of type %q at a time", c.own)}
	case c.others == nil:
		return &sharding.Error{Code: sharding.Unavailable, Type: entityType, ID: id, Err: errNoRouter}
	}
	return nil
}

// RouteAsk implements sharding.Router.
func (c calls) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) (any, error) {
	if err := c.check(entityType, id); err != nil {
		return nil, err
	}
	return c.others.RouteAsk(ctx, entityType, id, m, request)
}

// RouteTell implements sharding.Router.
func (c calls) RouteTell(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) error {
	if err := c.check(entityType, id); err != nil {
		return err
	}
	return c.others.RouteTell(ctx, entityType, id, m, request)
}
