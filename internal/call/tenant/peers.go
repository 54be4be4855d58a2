package tenant

import (
	"context"
	"fmt"
)

// The node that receives a request confines its caller, so every node must know about tenants before the first one has any
// data. Reading the marker for each request would slow down services without tenants. Instead, a node announces its first
// tenant to all members, and a node that has joined later asks the members once.

// Peers are the other members of a node's cluster. Both methods wait until the node is a member.
type Peers interface {
	// Announce returns nil once every member has called [Presence.OnAnnouncement].
	Announce(ctx context.Context) error
	// Ask returns whether [Presence.InCluster] is true on a member. It fails if there are members, and none has replied.
	Ask(ctx context.Context) (bool, error)
}

// Connect sets the peers. It must be called before the node starts.
func (p *Presence) Connect(peers Peers) { p.peers = peers }

// InCluster reports whether this node knows that any service of its cluster has tenants.
func (p *Presence) InCluster() bool { return p.Known() || p.inCluster.Load() }

// OnAnnouncement records that another node is about to serve a tenant.
func (p *Presence) OnAnnouncement() { p.inCluster.Store(true) }

// IsAnnounced reports whether Announce has nothing to do.
func (p *Presence) IsAnnounced() bool { return p.peers == nil || p.announced.Load() }

// Announce notifies all members that the service has tenants. It must succeed before Record is called for a request.
func (p *Presence) Announce(ctx context.Context) error {
	if p.IsAnnounced() {
		return nil
	}

	// Another node creates the marker only after its announcement has reached all members. If the read fails, announce again.
	if p.inCluster.Swap(true) && p.marker != nil && p.readMarker(ctx, p.Now()) == nil && p.Stored() {
		p.announced.Store(true)
		return nil
	}

	if err := p.peers.Announce(ctx); err != nil {
		return fmt.Errorf("announce that the service has tenants: %w", err)
	}
	p.announced.Store(true)
	return nil
}

// IsInformed reports whether the result of InCluster is reliable.
func (p *Presence) IsInformed() bool { return p.peers == nil || p.InCluster() || p.asked.Load() }

// Inquire asks for the announcements that this node has missed before it joined. If it succeeds, IsInformed returns true.
func (p *Presence) Inquire(ctx context.Context) error {
	found, err := p.peers.Ask(ctx)
	if err != nil {
		return fmt.Errorf("ask whether the service has tenants: %w", err)
	}

	if found {
		p.inCluster.Store(true)
	}
	p.asked.Store(true)
	return nil
}
