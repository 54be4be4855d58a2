package storeio

import (
	"context"
	"iter"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Read returns the events of a stream that follow the given sequence number, and reads them page by page. It yields an
// error if the stream has a gap. If skipForgotten is set, events at the start of the stream may have been deleted.
func Read(ctx context.Context, store journal.Streams, st journal.Stream, after uint64, skipForgotten bool) iter.Seq2[journal.Recorded, error] {
	return func(yield func(journal.Recorded, error) bool) {
		for more := true; more; {
			page, err := ReadPage(ctx, store, st, after, skipForgotten)
			for _, rec := range page.Events {
				after = rec.Seq
				if !yield(rec, nil) {
					return
				}
			}
			if err != nil {
				yield(journal.Recorded{}, err)
				return
			}
			more = page.More
		}
	}
}

// ReadPage reads one page and checks it with [CheckPage].
func ReadPage(ctx context.Context, store journal.Streams, st journal.Stream, after uint64, skipForgotten bool) (journal.Page, error) {
	page, err := store.Read(ctx, st, after, 0)
	if err != nil {
		return journal.Page{}, err
	}
	return CheckPage(page, after, skipForgotten)
}

// CheckPage checks that a page has no gap. If it finds one, it returns the events before the gap, and an error that
// satisfies [IsUnreadable]. See [Read] for after and skipForgotten.
func CheckPage(page journal.Page, after uint64, skipForgotten bool) (journal.Page, error) {
	if page.Forgotten > after {
		if !skipForgotten {
			return journal.Page{}, Unreadablef("events up to %d were deleted, and the snapshot is missing or has another SnapshotVersion", page.Forgotten)
		}
		after = page.Forgotten
	}
	for i, rec := range page.Events {
		if rec.Seq != after+1 {
			page.Events = page.Events[:i]
			return page, Unreadablef("the journal has event %d after %d: the history is damaged, restore it from a backup", rec.Seq, after)
		}
		after = rec.Seq
	}
	page.More = page.More && len(page.Events) > 0
	return page, nil
}
