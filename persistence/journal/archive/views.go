package archive

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// RebuiltViews returns the sorted names of the views that must be rebuilt after the store
// is copied. These are the views that keep their data in the store itself (see
// [journal.ViewLister]). An archive does not contain that data. It also omits each such
// view's saved offsets and active version, so that the view starts again from the first
// event.
//
// RebuiltViews matches stored data to views by name. If some data matches no view, it
// cannot tell which view is affected, so it returns every view that saves its offsets in
// the store. It never returns a reaction (projection.React), because a reaction must not
// handle an event twice.
func RebuiltViews(ctx context.Context, s journal.Journal) ([]string, error) {
	ctx = bulk.Patient(ctx)
	lister, ok := journal.As[journal.ViewLister](s)
	if !ok {
		return nil, nil
	}

	names, err := lister.ListViews(ctx)
	if err != nil {
		return nil, fmt.Errorf("archive: list views: %w", err)
	}
	if len(names) == 0 {
		return nil, nil
	}

	views, reactions := map[string]bool{}, map[string]bool{}
	for st, err := range listStreams(ctx, s) {
		if err != nil {
			return nil, err
		}
		if kind, name := record.Of(st.Type); kind == record.Positions {
			views[name] = true
		} else if kind == record.Reaction {
			reactions[name] = true
		}
	}

	maps.DeleteFunc(views, func(name string, _ bool) bool { return reactions[name] })
	if slices.ContainsFunc(names, func(name string) bool { return !views[name] }) {
		return slices.Sorted(maps.Keys(views)), nil
	}
	return names, nil
}

// omitFilter returns a function that reports whether an archive omits a stream. It omits the streams of
// RebuiltViews, and the backlogs of an earlier import.
func omitFilter(ctx context.Context, s journal.Journal) (func(journal.Stream) bool, error) {
	rebuilt, err := RebuiltViews(ctx, s)
	return func(st journal.Stream) bool {
		kind, name := record.Of(st.Type)
		return ((kind == record.Positions || kind == record.Operations || kind == record.Held) && slices.Contains(rebuilt, name)) || carry.Is(st)
	}, err
}
