package holdfast

import (
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/sharding"
)

// Other packages get the node as a sharding.Router, which a program may have wrapped, and so look for these methods.
var (
	_ once.TypeNamer = (*Node)(nil)
	_ scope.Node     = (*Node)(nil)
	_ interface {
		MethodOf(entityType, name string) *sharding.MethodDef
	} = (*Node)(nil)
)

// TypeName returns the name under which an entity type is stored.
//
// Internal to Holdfast: it can change in any release.
func (n *Node) TypeName(name string) string { return n.regions.TypeName(name) }

// HasTenants reports whether the service is known to have tenants.
//
// Internal to Holdfast: it can change in any release.
func (n *Node) HasTenants() bool { return n.regions.HasTenants() }

// MethodOf returns a method of an entity type that the node knows, or nil.
//
// Internal to Holdfast: it can change in any release.
func (n *Node) MethodOf(entityType, name string) *sharding.MethodDef {
	return n.regions.MethodOf(entityType, name)
}
