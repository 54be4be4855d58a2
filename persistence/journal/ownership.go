package journal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Reserved is the prefix of claim rows that do not belong to clusters.
const Reserved = "holdfast."

// ImportRow is the name of the [Arbiter] row that records the last import into the store.
// The import uses two fields of the row:
//
//   - Generation is the generation with which the imported events were written.
//   - Voters holds a placeholder until the import has finished, and is empty afterwards.
const ImportRow = Reserved + "import"

// typeRow is the prefix of the row of an entity type. Every store can keep such rows, because it keeps one
// for each cluster.
const typeRow = Reserved + "type/"

// renamedTo is the prefix of the owner in the row of a renamed cluster. The new name follows.
const renamedTo = "renamed to "

// Ownership records which cluster owns an entity type in the store.
type Ownership struct {
	// Cluster that owns the type, "" if the store has no owner for it.
	Cluster string `json:"cluster"`
	// Shards is the largest number of shards that the type has ever had.
	Shards int `json:"shards"`
	// Version of the row, for compare-and-set.
	Version uint64 `json:"-"`
}

// ReadOwnership returns the owner of a type, zero if the store has none.
func ReadOwnership(ctx context.Context, a Arbiter, entityType string) (Ownership, error) {
	row, err := a.ReadClaim(ctx, typeRow+entityType)
	if err != nil {
		return Ownership{}, fmt.Errorf("journal: whose entity type %q is: %w", entityType, err)
	}
	return ParseOwnership(row), nil
}

// ParseOwnership decodes the [Arbiter] row that records the owner of an entity type. If the
// row is not a valid ownership record, the result has the row's Version but no owner: its
// other fields are zero.
func ParseOwnership(row Claim) Ownership {
	// Old stored data: the tools of release 1 mistook this row for a cluster's row, and may have overwritten it.
	o := Ownership{}
	if json.Unmarshal([]byte(row.Owner), &o) != nil {
		o = Ownership{}
	}
	o.Version = row.Version
	return o
}

// Claim returns the claim row of the type.
func (o Ownership) Claim() Claim {
	text, _ := json.Marshal(o) // cannot fail
	return Claim{Owner: string(text), Version: o.Version}
}

// Write stores o as the ownership of an entity type, provided that the stored row is still
// at o.Version. If another node has changed the row, Write stores nothing and returns
// false.
func (o Ownership) Write(ctx context.Context, a Arbiter, entityType string) (written bool, err error) {
	_, written, err = a.SwapClaim(ctx, typeRow+entityType, o.Version, o.Claim())
	if err != nil {
		return false, fmt.Errorf("journal: note that entity type %q belongs to cluster %q: %w", entityType, o.Cluster, err)
	}
	return written, nil
}

// TypeRow returns the name of the claim row that records the owner of an entity type.
func TypeRow(entityType string) string { return typeRow + entityType }

// OwnedType is the inverse of [TypeRow]: it returns the entity type that a row name refers
// to. ok is false for other rows, such as a cluster's row.
func OwnedType(row string) (entityType string, ok bool) { return strings.CutPrefix(row, typeRow) }

// RenamedTo returns the current name of a renamed cluster.
func (c Claim) RenamedTo() (cluster string, ok bool) { return strings.CutPrefix(c.Owner, renamedTo) }

// Renamed returns the row of a cluster that was renamed.
func (c Claim) Renamed(cluster string) Claim {
	return Claim{Generation: c.Generation, Owner: renamedTo + cluster}
}

// ForeignError is returned if an entity type in the store belongs to another cluster.
// The store was not changed.
type ForeignError struct {
	Type string
	// Cluster is the cluster that tried to use the type.
	Cluster string
	// Owners normally has one element, the cluster that owns the type. If the type has
	// events but no recorded owner, any other cluster in the store could have written them,
	// so Owners lists all those clusters. The list is empty if the node lacks permission to
	// list clusters.
	Owners []string
}

// Error implements error.
func (e *ForeignError) Error() string {
	if len(e.Owners) == 0 {
		return fmt.Sprintf("journal: %s has events in this store, and cluster %s never formed on it: give cluster %s a store of its own; "+
			"if it was renamed, or the store is a copy, run 'holdfast journal rename-cluster OLD-NAME %s STORE' with a login that may read the whole store",
			e.Type, e.Cluster, e.Cluster, e.Cluster)
	}
	owner := strings.Join(e.Owners, " or ")
	return fmt.Sprintf("journal: %s belongs to cluster %s in this store, not to %s: give cluster %s a store of its own; "+
		"if %s was renamed, or the store is a copy, run 'holdfast journal rename-cluster %s %s STORE'",
		e.Type, owner, e.Cluster, e.Cluster, owner, e.Owners[0], e.Cluster)
}

// maxSwaps limits the attempts to write a row that other nodes write, too.
const maxSwaps = 10

// RecordOwner records cluster as the owner of some entity types. shards maps the name of each type
// to its number of shards. If any of the types belongs to another cluster, RecordOwner writes
// nothing and returns a *ForeignError for each such type. Any other error comes from the
// store.
//
// In an existing store, a type can have events but no recorded owner.
// RecordOwner assigns such a type only to a cluster that has already run on the store. It rejects
// a new cluster, because the events may belong to another cluster in the store.
//
// Internal to Holdfast: it can change in any release.
func RecordOwner(ctx context.Context, s Journal, cluster string, shards map[string]int) error {
	var foreign []error
	change := map[string]Ownership{}
	for _, name := range slices.Sorted(maps.Keys(shards)) {
		next, err := nextOwnership(ctx, s, cluster, name, shards[name])
		if _, ok := errors.AsType[*ForeignError](err); ok {
			foreign = append(foreign, err)
			continue
		}
		if err != nil {
			return err
		}
		if next != nil {
			change[name] = *next
		}
	}

	if len(foreign) > 0 {
		return errors.Join(foreign...)
	}
	// Use the same order on all nodes, so that one of two clusters that start at once gets all types.
	for _, name := range slices.Sorted(maps.Keys(change)) {
		next := change[name]
		if err := next.claimType(ctx, s, cluster, name, shards[name]); err != nil {
			return err
		}
	}
	return nil
}

// claimType writes the row, unless another node of the cluster has done that.
func (o *Ownership) claimType(ctx context.Context, s Journal, cluster, entityType string, shards int) error {
	for range maxSwaps {
		written, err := o.Write(ctx, s, entityType)
		if err != nil || written {
			return err
		}
		if o, err = nextOwnership(ctx, s, cluster, entityType, shards); err != nil || o == nil {
			return err
		}
	}
	return fmt.Errorf("%w: others keep changing whose entity type %q is", ErrUnavailable, entityType)
}

// nextOwnership returns the row to write for a type, nil if the present one is right.
func nextOwnership(ctx context.Context, s Journal, cluster, entityType string, shards int) (*Ownership, error) {
	have, err := ReadOwnership(ctx, s, entityType)
	if err != nil {
		return nil, err
	}
	switch have.Cluster {
	case cluster:
		if have.Shards >= shards {
			return nil, nil
		}
	case "":
		if err := checkVacant(ctx, s, cluster, entityType, shards); err != nil {
			return nil, err
		}
	default:
		return nil, &ForeignError{Type: entityType, Cluster: cluster, Owners: []string{have.Cluster}}
	}
	have.Cluster, have.Shards = cluster, max(have.Shards, shards)
	return &have, nil
}

// checkVacant returns a ForeignError if a type without an owner has events of another cluster.
func checkVacant(ctx context.Context, s Journal, cluster, entityType string, shards int) error {
	own, err := s.ReadClaim(ctx, cluster)
	if err != nil {
		return fmt.Errorf("journal: claim of cluster %q: %w", cluster, err)
	}
	if _, renamed := own.RenamedTo(); own.Version > 0 && !renamed {
		return nil
	}

	// List the clusters only if the type has events. For that some stores must read all their data, which the
	// role of a node may not allow.
	held, err := hasEvents(ctx, s, entityType, shards)
	if err != nil || !held {
		return err
	}

	others, err := otherClusters(ctx, s, cluster)
	if err != nil && !errors.Is(err, ErrRefused) {
		return err
	}
	if err == nil && len(others) == 0 {
		return nil // the events were written without a cluster
	}
	return &ForeignError{Type: entityType, Cluster: cluster, Owners: others}
}

// otherClusters returns the other clusters that have formed on the store.
func otherClusters(ctx context.Context, s Journal, cluster string) ([]string, error) {
	names, err := s.ListClaims(ctx)
	if err != nil {
		return nil, fmt.Errorf("journal: clusters of the store: %w", err)
	}
	var others []string
	for _, name := range Clusters(names) {
		if name == cluster {
			continue
		}
		row, err := s.ReadClaim(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("journal: claim of cluster %q: %w", name, err)
		}
		if _, renamed := row.RenamedTo(); !renamed {
			others = append(others, name)
		}
	}
	return others, nil
}

// hasEvents reports whether the store has an event of a type.
func hasEvents(ctx context.Context, s Journal, entityType string, shards int) (bool, error) {
	if h, ok := As[Holder](s); ok {
		return h.Holds(ctx, entityType)
	}
	if p, ok := As[Prober](s); ok {
		return p.Probe(ctx, entityType, shards)
	}

	for slice := range Slices {
		next := Offset("")
		for more := true; more; {
			page, err := s.Tail(ctx, Slice{Type: entityType, Index: slice}, next, 1)
			if err != nil {
				return false, fmt.Errorf("journal: events of entity type %q: %w", entityType, err)
			}
			if len(page.Events) > 0 {
				return true, nil
			}
			next, more = page.Next, page.More
		}
	}
	return false, nil
}

// Holder is implemented by a store that can quickly list its clusters and entity types, and
// quickly check whether a type has events. [RecordOwner] needs that check. If the store is neither
// a Holder nor a [Prober], RecordOwner must read the type's slices to look for an event.
type Holder interface {
	Lister
	// Holds reports whether the store has any event of the entity type.
	Holds(ctx context.Context, entityType string) (bool, error)
}

// Prober is implemented by a store that needs a full scan to list its types, but can
// quickly check whether a type has events.
type Prober interface {
	// Probe reports whether a type with the given number of shards may have events.
	Probe(ctx context.Context, entityType string, shards int) (bool, error)
}

// Renamed helps to detect an entity type that was renamed in the code without setting
// Settings.Formerly. After such a rename, the type's stored data would appear to be lost.
// The map argument lists the program's current entity types by name.
//
// fresh lists the possible new names: the current types that have no events. left lists the
// possible old names: the cluster's types that have events but are no longer in the
// program.
//
// If either list would be empty, Renamed returns nil for both. If the store is not a
// [Holder], it considers only the types of the recorded [Releases].
func Renamed(ctx context.Context, s Journal, cluster string, types map[string]int) (fresh, left []string, err error) {
	names, err := formerTypes(ctx, s, cluster)
	if err != nil {
		return nil, nil, err
	}

	for _, name := range names {
		if _, known := types[name]; known {
			continue
		}
		o, err := ReadOwnership(ctx, s, name)
		if errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknown) {
			return nil, nil, err
		}
		if err != nil || o.Cluster != cluster {
			continue // the code that needs the row reports its error
		}

		held, err := hasEvents(ctx, s, name, o.Shards)
		if err != nil {
			return nil, nil, err
		}
		if held {
			left = append(left, name)
		}
	}
	if len(left) == 0 {
		return nil, nil, nil
	}

	for _, name := range slices.Sorted(maps.Keys(types)) {
		if held, err := mayHaveEvents(ctx, s, name); err != nil {
			return nil, nil, err
		} else if !held {
			fresh = append(fresh, name)
		}
	}
	if len(fresh) == 0 {
		return nil, nil, nil
	}
	return fresh, left, nil
}

// formerTypes returns the names of the entity types that a cluster may have run.
func formerTypes(ctx context.Context, s Journal, cluster string) (names []string, _ error) {
	if h, ok := As[Holder](s); ok {
		rows, err := ListRows(ctx, h)
		for _, row := range rows {
			if name, ok := OwnedType(row); ok {
				names = append(names, name)
			}
		}
		return names, err
	}

	releases, err := Releases(ctx, s, cluster)
	for _, r := range releases {
		names = slices.AppendSeq(names, maps.Keys(r.Events))
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// mayHaveEvents is like hasEvents, but needs only one read. Unless the store is a [Holder], it assumes that a type has
// events if it has an owner.
func mayHaveEvents(ctx context.Context, s Journal, entityType string) (bool, error) {
	if h, ok := As[Holder](s); ok {
		return h.Holds(ctx, entityType)
	}
	o, err := ReadOwnership(ctx, s, entityType)
	return o.Cluster != "", err
}
