// Package services holds the objects that all entity types and routes of one node share.
//
// holdfast.Start creates one [Services] value. Entity types receive it in persistence.BindOptions, and package api gets
// it from the node with [Of].
package services

import (
	"context"
	"net/http"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/call/failures"
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/call/watch"
	"github.com/holdfast-go/holdfast/internal/record/bell"
	"github.com/holdfast-go/holdfast/internal/record/builds"
	"github.com/holdfast-go/holdfast/internal/record/polling"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/internal/wiring/recovery"
)

// Services are the shared objects of one node. Use [New] to create them. The fields must not be changed after the first
// entity type has been bound.
type Services struct {
	// Gate limits the store operations, and publishes the memory pressure.
	Gate *admission.Gate
	// Retries determines how functions behave when they run again.
	Retries *once.Policy
	// Builds holds the records of the builds that have run the entity types.
	Builds *builds.Set
	// Tenants tracks whether the service has tenants.
	Tenants *tenant.Presence
	// Bell wakes projections when an entity stores events. If it is nil, they only poll.
	Bell *bell.Bell
	// Pollers poll the journal for idle projections.
	Pollers *polling.Pollers
	// Watches notifies watched queries of changes.
	Watches *watch.Hub
	// Failures records the calls and socket messages that keep failing.
	Failures *failures.Tracker
	// Sweeps connects the deletion of expired entities and workflows to the projections.
	Sweeps *sweep.Node
	// Reactions lets an import check that its events are older than the reactions.
	Reactions *Reactions
	// Shapes holds the recorded fields and the confirmed changes of the entity types.
	Shapes *shapes.Cache
	// MissedEffects counts the effects of stored commands that did not start in time.
	MissedEffects *Counts
	// Recovery holds the settings that keep entities safe after a restore.
	Recovery recovery.Settings
	// InMemory reports whether an entity is in the memory of its owner, without starting it. It is nil in test kits.
	InMemory func(ctx context.Context, entityType, id string) (bool, error)
	// Outbound carries the requests of api.Post. Nil selects http.DefaultTransport.
	Outbound http.RoundTripper
}

// New returns services with default settings.
func New() *Services {
	return &Services{
		Gate: new(admission.Gate), Retries: new(once.Policy), Pollers: new(polling.Pollers), Watches: new(watch.Hub), Failures: new(failures.Tracker),
		Sweeps: new(sweep.Node), Shapes: new(shapes.Cache), Builds: builds.NewSet(), MissedEffects: new(Counts), Tenants: new(tenant.Presence),
		Reactions: new(Reactions),
	}
}

// NewWithBell is like New, but the services have a Bell.
func NewWithBell() *Services {
	s := New()
	s.Bell = bell.New()
	return s
}

// A Ref is embedded in holdfast.Node, so that package api can get the services without an exported method.
type Ref struct{ services *Services }

// NewRef returns a Ref to s.
func NewRef(s *Services) Ref { return Ref{s} }

func (r *Ref) nodeServices() *Services { return r.services }

// Of returns the services of a *holdfast.Node.
func Of(node interface{ nodeServices() *Services }) *Services { return node.nodeServices() }
