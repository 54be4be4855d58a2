package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// RenameCluster transfers all entity types of a cluster to a new cluster name, and returns
// the names of those types. from is the old name and to is the new one. Once the new
// cluster has formed, the store rejects writes from nodes that use the old name. If
// RenameCluster is interrupted, it is safe to call it again. A held store stays held.
//
// The error is [ErrNoCluster], [ErrAlive], [ErrUnfinished], [ErrMoved], or an error from the store.
func RenameCluster(ctx context.Context, s journal.Journal, from, to string, o Options) (types []string, err error) {
	owner := to
	if err := checkUsable(ctx, s); errors.Is(err, mark.ErrHeld) {
		owner += mark.OwnerSuffix
	} else if err != nil {
		return nil, err
	}
	clusters, owned, err := readRows(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := checkKnownCluster(clusters, owned, from); err != nil {
		return nil, err
	}

	var last uint64
	for _, c := range clusters {
		if c.Name != from && c.Name != to {
			continue
		}
		if err := checkStopped("store", []Cluster{c}); err != nil && !o.Force {
			return nil, err
		}
		last = max(last, c.Generation)
	}

	// Write the new cluster's row first, because its generations continue those of the old one.
	if err := updateRow(ctx, s, to, func(c journal.Claim) journal.Claim {
		return journal.Claim{Generation: max(c.Generation, last), Owner: "renamed from " + from}
	}); err != nil {
		return nil, err
	}

	hasTenants, err := mark.Tenants{Store: s, Cluster: from}.Exists(ctx)
	if hasTenants {
		err = mark.Tenants{Store: s, Cluster: to}.Create(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("archive: record of tenants: %w", err)
	}

	for _, typ := range owned {
		if typ.Cluster != from {
			continue
		}
		types = append(types, typ.name)
		typ.Cluster = owner
		written, err := typ.Write(ctx, s, typ.name)
		if err == nil && !written {
			err = fmt.Errorf("%w: another program changed whose entity type %q is", ErrAlive, typ.name)
		}
		if err != nil {
			return nil, fmt.Errorf("archive: %w", err)
		}
	}
	return types, updateRow(ctx, s, from, func(c journal.Claim) journal.Claim { return c.Renamed(to) })
}

// checkKnownCluster returns ErrNoCluster unless the store has data of the cluster.
func checkKnownCluster(clusters []Cluster, owned []ownedType, name string) error {
	var names []string
	for _, c := range clusters {
		names = append(names, c.Name)
	}
	for _, typ := range owned {
		if typ.Cluster != "" {
			names = append(names, typ.Cluster)
		}
	}

	slices.Sort(names)
	names = slices.Compact(names)
	switch {
	case slices.Contains(names, name):
		return nil
	case len(names) == 0:
		return fmt.Errorf("%w %q: no cluster has formed on it", ErrNoCluster, name)
	}
	return fmt.Errorf("%w %q: it has %s", ErrNoCluster, name, strings.Join(names, ", "))
}

// updateRow changes the claim row of a cluster.
func updateRow(ctx context.Context, s journal.Journal, cluster string, change func(journal.Claim) journal.Claim) error {
	row, err := s.ReadClaim(ctx, cluster)
	if err != nil {
		return fmt.Errorf("archive: claim of cluster %q: %w", cluster, err)
	}
	return replaceRow(ctx, s, cluster, row.Version, change(row))
}

// replaceRow replaces a claim row, which must have the given version.
func replaceRow(ctx context.Context, s journal.Journal, cluster string, version uint64, next journal.Claim) error {
	_, swapped, err := s.SwapClaim(ctx, cluster, version, next)
	switch {
	case err != nil:
		return fmt.Errorf("archive: claim of cluster %q: %w", cluster, err)
	case !swapped:
		return fmt.Errorf("%w: another program changed the row of %q", ErrAlive, cluster)
	}
	return nil
}
