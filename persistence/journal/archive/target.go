package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record/builds"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// target is a store that an import or a copy fills. Once its generation is set, it is safe for concurrent use.
type target struct {
	s     journal.Journal
	owner string
	limit int // largest size of an append, in bytes
	// names has the clusters to claim, and generation is the one to claim.
	names      []string
	generation uint64
	// eventGeneration replaces generation in the tokens of events, unless it is 0.
	eventGeneration uint64

	// claiming is a lock for tokens, whose keys are entity types.
	claiming chan struct{}
	tokens   map[string]journal.Token
}

func newTarget(s journal.Journal, o Options) *target {
	t := &target{s: s, owner: cmp.Or(o.Owner, "import"), limit: journal.MaxEvent + journal.MaxSnapshot, claiming: make(chan struct{}, 1)}
	t.tokens = map[string]journal.Token{}
	if b, ok := journal.As[journal.Bounded](s); ok {
		t.limit = b.MaxAppend()
	}
	return t
}

// setClusters sets the names, and a generation that is newer than all in the archive and the store.
func (t *target) setClusters(archived, present []Cluster) {
	for _, c := range slices.Concat(archived, present) {
		if strings.HasPrefix(c.Name, journal.Reserved) {
			continue
		}
		if !slices.Contains(t.names, c.Name) {
			t.names = append(t.names, c.Name)
		}
		t.generation = max(t.generation, c.Generation+1)
	}
}

// setVoters writes claim rows in order.
func (t *target) setVoters(ctx context.Context, names, voters []string) error {
	for _, name := range names {
		if err := updateRow(ctx, t.s, name, func(journal.Claim) journal.Claim {
			return journal.Claim{Generation: t.generation, Owner: t.owner, Voters: voters}
		}); err != nil {
			return err
		}
	}
	return nil
}

// storeRows stores those rows that hold the owner of an entity type, or that carriedRows returns.
func (t *target) storeRows(ctx context.Context, rows []Cluster) error {
	for _, row := range rows {
		if row.Name == mark.RetentionRow { // the target may already have a longer period
			period, err := mark.ParseRetention(journal.Claim{Owner: row.Owner})
			if err == nil {
				_, err = mark.RaiseRetention(ctx, t.s, period)
			}
			if err != nil {
				return fmt.Errorf("archive: retention period: %w", err)
			}
			continue
		}
		if slices.Contains(mark.Carried(), row.Name) || shapes.IsRow(row.Name) || builds.IsRow(row.Name) ||
			strings.HasPrefix(row.Name, mark.TenantsPrefix) {
			if err := updateRow(ctx, t.s, row.Name, func(journal.Claim) journal.Claim { return journal.Claim{Owner: row.Owner} }); err != nil {
				return err
			}
		}
		typ, ok := journal.OwnedType(row.Name)
		if !ok {
			continue
		}
		if err := updateRow(ctx, t.s, row.Name, func(journal.Claim) journal.Claim {
			return journal.ParseOwnership(journal.Claim{Owner: row.Owner}).Claim()
		}); err != nil {
			return fmt.Errorf("%w (entity type %q)", err, typ)
		}
	}
	return nil
}

// token returns the token for writing to a stream. It claims each type once.
func (t *target) token(ctx context.Context, st journal.Stream) (journal.Token, error) {
	t.claiming <- struct{}{}
	defer func() { <-t.claiming }()
	if token, ok := t.tokens[st.Type]; ok {
		return token, nil
	}
	token, err := t.s.Claim(ctx, journal.Shard{Type: st.Type}, cmp.Or(t.eventGeneration, t.generation), 1, t.owner)
	if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
		return token, fmt.Errorf("%w: %w: its shards were claimed by a newer generation than its rows and the archive name", ErrNotEmpty, fenced)
	}
	if err != nil {
		return token, streamError(st, err)
	}
	t.tokens[st.Type] = token
	return token, nil
}

// claim rejects the writes to some streams that an earlier copy still has in flight.
func (t *target) claim(ctx context.Context, list []journal.Stream) error {
	for i, st := range list {
		if i > 0 && st.Type == list[i-1].Type {
			continue
		}
		if _, err := t.token(ctx, st); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes streams and command records.
func (t *target) remove(ctx context.Context, removals []bulk.Removal) (err error) {
	for part := range slices.Chunk(removals, group) {
		remove := bulk.Of(t.s).Remove
		if remove == nil {
			return streamError(part[0].Stream, fmt.Errorf("the target cannot delete outdated data, so empty it and copy from a stopped cluster: %w", errors.ErrUnsupported))
		}
		for i := range part {
			if part[i].Token, err = t.token(ctx, part[i].Stream); err != nil {
				return err
			}
		}
		if err := remove(ctx, part); err != nil {
			return fmt.Errorf("archive: delete outdated data from the target: %w", err)
		}
	}
	return nil
}
