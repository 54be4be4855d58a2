package holdfast

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/internal/node/tenantnews"
	"github.com/holdfast-go/holdfast/internal/record/mark"
)

// configChecker is implemented by entity types that need certain settings, such as grains.
type configChecker interface{ CheckConfig(c Config) error }

// configureTenants connects the record of tenants to the store, and finds the entity types that cannot serve tenants.
func (n *Node) configureTenants(ctx context.Context) error {
	tenants := n.services.Tenants
	if n.store != nil {
		tenants.Bind(mark.Tenants{Store: n.cfg.Journal, Cluster: n.cfg.Cluster})
		if err := n.store.Retry(ctx, "cannot read the record of tenants, retrying", tenants.Probe); err != nil {
			return storeCheckError(err)
		}
	}
	if n.cfg.StrictTenants {
		tenants.Note()
	}

	// The configuration is valid as it is, so any error is caused by the tenants.
	withTenants := n.cfg
	withTenants.StrictTenants = true
	for _, e := range n.cfg.Entities {
		if checker, ok := e.(configChecker); ok {
			tenants.Conflict = errors.Join(tenants.Conflict, checker.CheckConfig(withTenants))
		}
	}
	return nil
}

// connectTenants lets the node announce tenants to the other members, and receive their announcements.
func (n *Node) connectTenants(context.Context) error {
	tenantnews.Connect(n.services.Tenants, n.endpoint, n.cluster.View)
	return nil
}

// inquireTenants asks the other members about tenants as soon as the node has joined, so that no request has to wait for a member
// that fails later. It returns when ctx is done.
func (n *Node) inquireTenants(ctx context.Context) error {
	if tenants := n.services.Tenants; !tenants.IsInformed() {
		_ = tenants.Inquire(ctx) // it fails only if ctx is done
	}
	<-ctx.Done()
	return nil
}
