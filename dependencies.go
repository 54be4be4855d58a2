package holdfast

import (
	"context"
	"net"
	"os"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/record/builds"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/sharding"
)

// withProductionDefaults fills in the dependencies that a test has not replaced. Listen and Dial stay
// nil because their callers have defaults.
func withProductionDefaults(e environment.Dependencies) environment.Dependencies {
	if e.Transport == nil {
		e.Transport = func(c remote.Config) (environment.Transport, error) {
			endpoint, err := remote.New(c)
			if err != nil {
				return nil, err // not an endpoint that is nil
			}
			return endpoint, nil
		}
	}

	if e.Build == "" {
		e.Build = builds.Executable()
	}
	if e.Getenv == nil {
		e.Getenv = os.Getenv
	}
	if e.Entity == nil {
		e.Entity = func(e sharding.Entity) sharding.Entity { return e }
	}
	if e.Cluster == nil {
		e.Cluster = func(*cluster.Cluster) {}
	}
	return e
}

// NodeOf returns the current node. ctx must be the context that Holdfast passed to an
// entity, reminder, effect, Step, reaction, scheduled job or daemon; for any other context,
// NodeOf returns nil.
//
// Use NodeOf when such code needs the node, for example to publish to a topic. To call
// other entities, use [sharding.RouterOf].
func NodeOf(ctx context.Context) *Node {
	if n, ok := sharding.RouterOf(ctx).(*Node); ok {
		return n.self
	}
	return nil
}

// listen adapts Dependencies.Listen to httpapi.Ports.
type listen func(ctx context.Context, addr string) (net.Listener, error)

// Listen implements httpapi.Ports.
func (l listen) Listen(ctx context.Context, _, addr string) (net.Listener, error) {
	return l(ctx, addr)
}

// ports returns the opener of ports for HTTP servers, nil for the default.
func ports(e environment.Dependencies) httpapi.Ports {
	if e.Listen == nil {
		return nil
	}
	return listen(e.Listen)
}
