package period

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// skew is how far the times of a stream's events may be out of order, because they come from different clocks.
const skew = time.Hour

// pageSize is the number of events per read.
const pageSize = 128

// Period is a range of time that includes both limits. A zero limit leaves that side open.
type Period struct{ Since, Until time.Time }

// IsZero reports whether both sides are open.
func (p Period) IsZero() bool { return p.Since.IsZero() && p.Until.IsZero() }

func (p Period) endsBefore(t time.Time) bool { return !p.Until.IsZero() && p.Until.Before(t) }

func (p Period) contains(t time.Time) bool { return !t.Before(p.Since) && !p.endsBefore(t) }

// Result is the result of [Period.Check].
type Result int

const (
	// Unchanged means that the entity has no event in the period.
	Unchanged Result = iota
	// Changed means that it has one.
	Changed
	// Uncertain means that events that may be from the period have been deleted or are damaged.
	Uncertain
)

// Check reports whether an entity has an event in the period. It skips most of a long history.
func (p Period) Check(ctx context.Context, store journal.Streams, entityType, id string) (Result, error) {
	result, err := p.check(ctx, store, record.ForReading(entityType, id))
	if errors.Is(err, journal.ErrCorrupt) {
		return Uncertain, nil
	}
	return result, err
}

func (p Period) check(ctx context.Context, store journal.Streams, st journal.Stream) (Result, error) {
	result := Unchanged
	for after := uint64(0); ; {
		page, err := store.Read(ctx, st, after, pageSize)
		if err != nil {
			return result, err
		}
		if found := p.checkPage(&page, after); found != Unchanged {
			result = found
		}
		if result == Changed {
			return result, nil
		}

		if !page.More || len(page.Events) == 0 {
			return result, nil
		}
		last := page.Events[len(page.Events)-1]
		if p.endsBefore(last.Time.Add(-skew)) {
			return result, nil
		}

		after = last.Seq
		if last.Time.Add(skew).Before(p.Since) {
			after, err = p.skipEarlier(ctx, store, st, after)
		}
		if err != nil {
			return result, err
		}
	}
}

// checkPage is Check for the events that follow after.
func (p Period) checkPage(page *journal.Page, after uint64) Result {
	for i := range page.Events {
		if p.contains(page.Events[i].Time) {
			return Changed
		}
	}
	if page.Forgotten > after && (len(page.Events) == 0 || p.endsBefore(page.Events[0].Time)) {
		return Uncertain
	}
	return Unchanged
}

// skipEarlier advances a position over events that are well before the period, in logarithmic time.
func (p Period) skipEarlier(ctx context.Context, store journal.Streams, st journal.Stream, after uint64) (uint64, error) {
	for step := uint64(pageSize); step >= pageSize; {
		page, err := store.Read(ctx, st, after+step-1, 1)
		switch {
		case err != nil:
			return after, err
		case len(page.Events) > 0 && page.Events[0].Time.Add(skew).Before(p.Since):
			after, step = after+step, 2*step
		default:
			step /= 2
		}
	}
	return after, nil
}
