package projection

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var (
	errNotResumed  = errors.New("it has not yet found its position in the moved journal")
	errLongBacklog = fmt.Errorf("a slice has more than %d unhandled events", journal.MaxPage)
)

// delayExpiry makes persistence.Expire wait for the projection. It returns an error if the projection cannot work
// with the expiry of its source.
func (eng *engine) delayExpiry(sweeps *sweep.Node, name string) error {
	p := sweep.Projection{Name: fmt.Sprintf("reaction %q", name), Backlog: eng.backlog}
	if eng.reaction == nil {
		p.Name, p.NeedsHistory = fmt.Sprintf("view %q (version %d)", name, eng.cfg.Version), !eng.cfg.AllowGaps
	}
	return sweeps.Add(eng.cfg.Source.Name(), p)
}

// backlog lists the unhandled events of a slice. Unlike a comparison of times, it is exact even if clocks were
// wrong or an import has reordered the events.
func (eng *engine) backlog(ctx context.Context, index int) (carry.Backlog, error) {
	slice := journal.Slice{Type: eng.cfg.Source.Name(), Index: index}
	row, err := eng.rowOf(ctx, Key{eng.cfg.Name, eng.cfg.Version, index})
	if err != nil {
		return nil, err
	}

	at, err := eng.verifiedOffset(ctx, slice, &row)
	if err != nil {
		return nil, err
	}
	backlog := carry.Backlog{}
	for left := journal.MaxPage; left > 0; {
		page, err := journal.Backlog(ctx, eng.store, slice, at, left)
		if err != nil {
			return nil, err
		}
		for i := range page.Events {
			if e := &page.Events[i]; backlog[e.ID] == 0 {
				backlog[e.ID] = e.Seq
			}
		}
		at, left = page.Next, left-len(page.Events)
		if !page.More {
			return backlog, nil
		}
	}
	return nil, errLongBacklog
}

// verifiedOffset returns an offset in the current journal before which all events were handled. The stored one
// may be outdated until the slice's follower has resumed.
func (eng *engine) verifiedOffset(ctx context.Context, slice journal.Slice, row *Row) (journal.Offset, error) {
	if row.Offset == "" {
		return "", nil
	}
	if _, _, sifting := carry.ParseSifting(row.Offset); sifting {
		return "", errNotResumed
	}

	imported, err := eng.store.ReadClaim(ctx, journal.ImportRow)
	last := row.Last
	switch {
	case err != nil, last.Seq == 0 && imported.Generation > 0 && row.Token.Generation <= imported.Generation:
		return "", err
	case last.Seq > 0 && last.Token.Generation < imported.Generation && last.Token.Generation != carry.EventGeneration(imported):
		return "", errNotResumed
	}

	r, ok := journal.As[journal.Relocator](eng.store)
	if !ok {
		return row.Offset, nil
	}
	at, found, err := r.Relocate(ctx, slice, last.Entity, last.Seq, row.Offset)
	if err == nil && !found {
		err = errNotResumed
	}
	return at, err
}
