package persistence

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// unknownFields are fields of the stored state that this version of the program does not have, for example
// because a newer one has written them. They are written back with each new state. That is impossible for
// fields within a list: then only a newer program can change the state.
type unknownFields struct {
	known  *jsondiff.Rest
	inList string
}

// unknownFieldsOf compares a state with its stored form. It returns an error if a field was probably renamed,
// because the state would lack its value.
func (b *hostedType) unknownFieldsOf(ctx context.Context, st journal.Stream, rec journal.Recorded, state any) (*unknownFields, error) {
	if rec.Version != b.events.byName[rec.Type].version {
		return nil, nil // its upcast has read all fields
	}
	_, d, _ := fits(rec.Payload, state, b.codec.stored)
	if d.Rest == nil && len(d.InList) == 0 {
		return nil, nil
	}
	if fresh := slices.Concat(d.New, d.MaybeNew); len(d.Unknown) > 0 && len(fresh) > 0 && b.now().Sub(rec.Time) < jsondiff.RenamedWithin {
		renamed, err := b.renames.any(ctx, b.store, st.Type, d.Unknown, fresh)
		if err != nil {
			return nil, err
		}
		if renamed {
			return nil, mismatchError("the state", d.Unknown, fresh)
		}
	}
	return &unknownFields{known: d.Rest, inList: jsondiff.Names(d.InList)}, nil
}

// stateIn returns the durable state in an event, and its unknown fields.
func (b *hostedType) stateIn(ctx context.Context, st journal.Stream, rec journal.Recorded) (state any, r *unknownFields, err error) {
	e, err := b.events.decode(b.codec, rec)
	if err != nil {
		return state, nil, err
	}
	state = b.next(b.zero, e)
	r, err = b.unknownFieldsOf(ctx, st, rec, state)
	return state, r, err
}

// addTo adds the unknown fields to encoded states.
func (r *unknownFields) addTo(events []journal.Event) {
	if r == nil {
		return
	}
	for i := range events {
		events[i].Payload = r.known.Into(events[i].Payload)
	}
}

// refusal returns the error for a command that cannot keep the unknown fields, nil if it can.
func (r *unknownFields) refusal() error {
	if r == nil || r.inList == "" {
		return nil
	}
	return sharding.Errorf(sharding.Unreadable, "nothing was written: the state has %s, which this program does not know and cannot keep in a list: update the program", r.inList)
}

// renames caches which fields are certainly not new names of others.
type renames struct {
	mu   sync.Mutex
	none map[string]bool
}

// sampled is the number of states that are checked for a field.
const sampled = 1000

// any reports whether one of the fields that a state lacks (fresh) may be the new name of one that the
// program does not know. It is not if other states have it together with all unknown fields, or had it before
// them.
func (r *renames) any(ctx context.Context, store journal.Streams, entityType string, unknown, fresh []string) (bool, error) {
	tail, ok := store.(journal.Tailer)
	if !ok {
		return true, nil
	}
	key := strings.Join(unknown, "\x00") + "\x00\x00" + strings.Join(fresh, "\x00")
	r.mu.Lock()
	none := r.none[key]
	r.mu.Unlock()
	if none {
		return false, nil
	}
	var began time.Time // time of the first state with one of the unknown fields
	first := make([]time.Time, len(fresh))
	beside := make([]bool, len(fresh))
	earliest := func(t *time.Time, at time.Time) {
		if t.IsZero() || at.Before(*t) {
			*t = at
		}
	}
	for slice, left := 0, sampled; slice < journal.Slices && left > 0; slice++ {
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
				if jsondiff.Has(e.Payload, path) {
					earliest(&first[i], e.Time)
					beside[i] = beside[i] || n == len(unknown)
				}
			}
		}
	}
	for i := range fresh {
		if !beside[i] && (first[i].IsZero() || !first[i].Before(began)) {
			return true, nil
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.none == nil {
		r.none = map[string]bool{}
	}
	r.none[key] = true
	return false, nil
}
