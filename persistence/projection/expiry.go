package projection

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/internal/record/sweep"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

var (
	errNotResumed  = errors.New("it has not yet found its position in the moved journal")
	errLongBacklog = fmt.Errorf("a slice has more than %d unhandled events", journal.MaxPage)
)

// delayDeletions makes Expire, Renew and KeepEvents wait for the projection. It returns an error if the projection cannot
// work with the expiry of its source.
func (eng *engine) delayDeletions(sweeps *sweep.Node, name string) error {
	p := sweep.Projection{Name: fmt.Sprintf("view %q (version %d)", name, eng.cfg.Version), NeedsHistory: !eng.cfg.AllowGaps}
	p.Invalidate = eng.invalidate
	if eng.reaction != nil {
		p = sweep.Projection{Name: fmt.Sprintf("reaction %q", name), HasSent: eng.reaction.hasSent}
	}
	p.Unhandled = eng.unhandled
	return sweeps.Add(eng.cfg.Source.Name(), p)
}

// invalidate implements sweep.Projection.Invalidate.
func (eng *engine) invalidate(ctx context.Context, slice int) error {
	key := Key{eng.cfg.Name, eng.cfg.Version, slice}
	row, err := eng.rowOf(ctx, key)
	if err != nil || row.Defect == replaced {
		return err
	}
	row.Key = key
	return eng.setDefect(ctx, &row, replaced)
}

// hasSent reports whether a command results from the handling of an event. Derived command IDs contain the event's key.
func (r *reaction) hasSent(e *journal.Tailed, commandID string) bool {
	return strings.Contains(commandID, journal.KeepPrefix+r.key(&event{Entity: e.ID, Seq: e.Seq, Time: e.Time}))
}

// unhandled implements sweep.Projection.Unhandled. It reads at most journal.MaxPage events.
func (eng *engine) unhandled(ctx context.Context, index int) iter.Seq2[*journal.Tailed, error] {
	return func(yield func(*journal.Tailed, error) bool) {
		slice := journal.Slice{Type: eng.cfg.Source.Name(), Index: index}
		at, finished, err := eng.handledUpTo(ctx, slice)
		if err != nil {
			yield(nil, err)
			return
		}

		for left := journal.MaxPage; left > 0; {
			page, err := journal.Backlog(ctx, eng.store, slice, at, left)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page.Events {
				if e := &page.Events[i]; e.Seq > finished[e.ID] && !yield(e, nil) {
					return
				}
			}
			if !page.More {
				return
			}
			at, left = page.Next, left-len(page.Events)
		}
		yield(nil, errLongBacklog)
	}
}

// handledUpTo returns the offset before which all events of a slice were handled. For a reaction, finished has the last
// event of each entity that it has finished after that offset, for example while another entity's event was failing.
func (eng *engine) handledUpTo(ctx context.Context, slice journal.Slice) (at journal.Offset, finished map[string]uint64, err error) {
	key := Key{eng.cfg.Name, eng.cfg.Version, slice.Index}
	var row Row
	if eng.reaction == nil {
		row, err = eng.rowOf(ctx, key)
	} else {
		stored, _, _, readErr := eng.reaction.view.readRow(ctx, key)
		row.Position, finished, err = stored.Position, stored.Finished, readErr
	}
	if err != nil {
		return "", nil, err
	}

	at, err = eng.verifiedOffset(ctx, slice, &row)
	return at, finished, err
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
