package period

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// streamsAtOnce limits the streams whose contents are in memory.
const streamsAtOnce = 250

// CheckMany is like [Period.Check] for a page of streams, but needs only a few queries. The result has only the streams
// that these show to be Changed or Unchanged, so the caller must check the others individually.
func (p Period) CheckMany(ctx context.Context, store any, streams []journal.Stream) (map[journal.Stream]Result, error) {
	results := make(map[journal.Stream]Result, len(streams))
	err := p.checkMany(ctx, bulk.Of(store), streams, results)
	if errors.Is(err, journal.ErrCorrupt) { // Check identifies the damaged stream
		err = nil
	}
	return results, err
}

func (p Period) checkMany(ctx context.Context, store bulk.Access, streams []journal.Stream, results map[journal.Stream]Result) error {
	if store.Read == nil || len(streams) == 0 { // only the SQL stores serve many streams with one query
		return nil
	}

	// The last event decides most streams.
	summaries, err := store.Summarize(ctx, streams)
	if err != nil {
		return err
	}
	var open []journal.Stream
	for i, st := range streams {
		switch last := time.Unix(0, summaries[i].LastTime); {
		case summaries[i].Last == 0:
			results[st] = Unchanged
		case summaries[i].LastTime == 0: // its events have been deleted
		case p.contains(last):
			results[st] = Changed
		case last.Add(skew).Before(p.Since):
			results[st] = Unchanged
		default:
			open = append(open, st)
		}
	}

	for some := range slices.Chunk(open, streamsAtOnce) {
		contents, err := store.Read(ctx, some)
		if err != nil {
			return err
		}
		for i, st := range some {
			if result := p.checkPage(&contents[i].Page, 0); !contents[i].Unfit && result != Uncertain {
				results[st] = result
			}
		}
	}
	return nil
}
