package storewatch

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// A Release describes the program of a starting node.
type Release struct {
	Entities []sharding.Entity
	// Durable maps each type that has data in the store to its number of shards.
	Durable map[string]int
	// Projections are the views and reactions. The hosted ones are bound to the store.
	Projections []projection.Hosted
	Roles       []string
	// Confirmed lists the changes that the operator has confirmed.
	Confirmed []shape.Change
	// WarnOnly turns the rejection of a release into a warning.
	WarnOnly bool

	// anyRoles is set if the roles are unknown. A change then counts only if it is one for every recorded service.
	anyRoles bool
	// report receives each reason for a rejection, unless it is nil.
	report func(owner, subject string, why error)
}

// onlyCalls reports whether the node counts as a mere caller of the types with a role. Unrelated services can share
// their roles, or have none, so such a node is no reference for the next one. Projections may read types that it does not host.
func (r *Release) onlyCalls(role string) bool {
	return !r.hosts(role) && (len(r.Roles) == 0 || len(r.Projections) == 0)
}

func (r *Release) hosts(role string) bool {
	return role == "" || r.anyRoles || slices.Contains(r.Roles, role)
}

// reject returns why if a node is starting. In a prediction, it reports why and returns nil, so that the other checks run too.
func (r *Release) reject(owner, subject string, why error) error {
	if r.report == nil {
		return why
	}
	r.report(owner, subject, why)
	return nil
}

// Check rejects a release whose types belong to another cluster, that would miss or misread stored data because a
// type, a field, a reaction or a schedule was renamed, that lacks the active version of a view, or that could not read the
// snapshots whose events have been deleted.
//
// It claims the release's types, stores confirmations and announcements, and adds the records of all types to cache.
func (s *Store) Check(ctx context.Context, r Release, cache *shapes.Cache) error {
	if err := s.own(ctx, r); err != nil {
		return err
	}
	if err := s.checkViews(ctx, r); err != nil {
		return err
	}
	return s.checkFields(ctx, r, cache)
}

// predictTimeout limits each check of Predict.
const predictTimeout = time.Minute

// Predict runs the checks of a starting node without changing the store, and calls report with each reason for which the node
// would not start. A reason may be reported twice. Predict returns an error if the store fails.
//
// Because a deployment may set other roles than r.Roles, Predict also reports the reasons that apply with any roles.
func Predict(ctx context.Context, j journal.Journal, cluster string, r Release, report func(owner, subject string, why error)) error {
	err := mark.CheckUsable(ctx, j)
	held := errors.Is(err, mark.ErrHeld)
	if isPermanent(err) {
		report("journal", "store", err)
		return nil
	}
	if err != nil && !held {
		return err
	}

	cfg := Config{Cluster: cluster, Timeout: predictTimeout, Logger: slog.New(slog.DiscardHandler)}
	s := &Store{Journal: unchanged{j}, cfg: cfg, held: held}
	r.report = report
	if err := s.Check(ctx, r, new(shapes.Cache)); err != nil {
		return err
	}

	r.anyRoles = true
	return s.Check(ctx, r, new(shapes.Cache))
}

// unchanged discards the writes of Check, which only changes rows.
type unchanged struct{ journal.Journal }

// Unwrap lets journal.As find the store's optional interfaces.
func (u unchanged) Unwrap() journal.Journal { return u.Journal }

// SwapClaim implements journal.Arbiter.
func (unchanged) SwapClaim(_ context.Context, _ string, _ uint64, next journal.Claim) (journal.Claim, bool, error) {
	return next, true, nil
}

// Probe implements journal.Prober. It lists the type's IDs if the store cannot probe, because Tail writes on some stores.
func (u unchanged) Probe(ctx context.Context, entityType string, shards int) (bool, error) {
	if p, ok := journal.As[journal.Prober](u.Journal); ok {
		return p.Probe(ctx, entityType, shards)
	}
	for next := journal.Cursor(""); ; {
		page, err := journal.ListIDs(ctx, u.Journal, entityType, "", next, 0)
		if err != nil || len(page.IDs) > 0 || page.Next == "" {
			return len(page.IDs) > 0, err
		}
		next = page.Next
	}
}
