package persistence

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/audit"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// sampleSize is the number of events that are searched for a field.
	sampleSize = 1000
	// suspectMark follows the JSON text of a state that has an unknown field and its possible new name only because
	// the unknown one was written back. Such a state does not prove that the fields are unrelated.
	suspectMark = "\t"
)

// renames decides whether fields were renamed, and caches the negative results.
type renames struct {
	shapes *shapes.Cache
	// tail replaces the store as the source of the sample, unless it is nil.
	tail journal.Tailer

	mu        sync.Mutex
	unrelated map[string]bool
}

// mayBeRenamed reports whether one of the fields that an event lacks (fresh) may be the new name of an unknown
// one. It returns false if an operator has confirmed the change, or if other events show that the fields are
// unrelated.
func (r *renames) mayBeRenamed(ctx context.Context, store journal.Streams, entityType, event string, unknown, fresh []string) (bool, error) {
	key := strings.Join(unknown, "\x00") + "\x00\x00" + strings.Join(fresh, "\x00")
	r.mu.Lock()
	none := r.unrelated[key]
	r.mu.Unlock()
	if none || r.shapes.Explains(ctx, store, entityType, event, unknown, fresh) {
		return false, nil
	}

	tail, ok := store.(journal.Tailer)
	if !ok {
		return true, nil
	}
	if r.tail != nil {
		tail = r.tail
	}
	if renamed, err := sampleShowsRename(ctx, tail, entityType, unknown, fresh); renamed || err != nil {
		return renamed, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unrelated == nil {
		r.unrelated = map[string]bool{}
	}
	r.unrelated[key] = true
	return false, nil
}

// sampleShowsRename searches a sample of the type's events. It returns false if every fresh field occurs together with
// all unknown fields, or earlier than any of them, because it then cannot be their new name.
func sampleShowsRename(ctx context.Context, tail journal.Tailer, entityType string, unknown, fresh []string) (bool, error) {
	var began time.Time // time of the first state with one of the unknown fields
	first := make([]time.Time, len(fresh))
	together := make([]bool, len(fresh))
	earliest := func(t *time.Time, at time.Time) {
		if t.IsZero() || at.Before(*t) {
			*t = at
		}
	}

	for slice, left := 0, sampleSize; slice < journal.Slices && left > 0; slice++ {
		page, err := tail.Tail(ctx, journal.Slice{Type: entityType, Index: slice}, "", left)
		if err != nil {
			return false, err
		}
		left -= len(page.Events)
		for _, e := range page.Events {
			n := 0
			for _, path := range unknown {
				if jsondiff.Has(e.Payload, path) {
					n++
				}
			}
			if n > 0 {
				earliest(&began, e.Time)
			}
			for i, path := range fresh {
				if jsondiff.Has(e.Payload, path) && !bytes.HasSuffix(e.Payload, []byte(suspectMark)) {
					earliest(&first[i], e.Time)
					together[i] = together[i] || n == len(unknown)
				}
			}
		}
	}

	for i := range fresh {
		if !together[i] && (first[i].IsZero() || !first[i].Before(began)) {
			return true, nil
		}
	}
	return false, nil
}

// listedTail provides the sample of one entity type without calling the store's Tail, which writes on DynamoDB. It
// returns only the first page of each slice, and is not safe for concurrent use.
type listedTail struct {
	store audit.Reader
	// ids has at most sampleSize entities of each slice.
	ids   map[int][]string
	pages map[int][]journal.Tailed
}

// Tail implements journal.Tailer.
func (t *listedTail) Tail(ctx context.Context, s journal.Slice, _ journal.Offset, limit int) (journal.TailPage, error) {
	if t.ids == nil {
		if err := t.list(ctx, s.Type); err != nil {
			return journal.TailPage{}, err
		}
	}

	events, ok := t.pages[s.Index]
	if ok {
		return journal.TailPage{Events: events}, nil
	}
	for _, id := range t.ids[s.Index] {
		page, err := t.store.Read(ctx, record.ForReading(s.Type, id), 0, limit)
		if err != nil {
			return journal.TailPage{}, err
		}
		for _, rec := range page.Events {
			events = append(events, journal.Tailed{ID: id, Recorded: rec})
		}
		slices.SortStableFunc(events, func(a, b journal.Tailed) int { return a.Time.Compare(b.Time) })
		events = events[:min(len(events), limit)]
	}
	t.pages[s.Index] = events
	return journal.TailPage{Events: events}, nil
}

func (t *listedTail) list(ctx context.Context, entityType string) (err error) {
	ids := map[int][]string{}
	for page := (journal.StreamPage{More: true}); page.More; {
		if page, err = t.store.ListStreams(ctx, page.Next, 0); err != nil {
			return err
		}
		for _, st := range page.Streams {
			if slice := st.Slice().Index; st.Type == entityType && len(ids[slice]) < sampleSize {
				ids[slice] = append(ids[slice], st.ID)
			}
		}
	}
	t.ids, t.pages = ids, map[int][]journal.Tailed{}
	return nil
}
