package persistence

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// unknownFields are fields of the stored state that this version of the program does not have, for example
// because a newer one has written them. They are written back with each new state. That is impossible for
// fields within a list: then only a newer program can change the state.
type unknownFields struct {
	// preserved holds the fields that are written back.
	preserved *jsondiff.Rest
	// inList is the change that would remove the fields that cannot be written back, or nil if there are none.
	inList *shape.Change
	// suspect is set if an unknown field may be the old name of a known one; see suspectMark.
	suspect bool
}

// unknownFieldsOf compares a state with its stored form. It returns an error if a field was probably renamed,
// because the state would lack its value.
func (ht *hostedType) unknownFieldsOf(ctx context.Context, st journal.Stream, rec journal.Recorded, state any) (*unknownFields, error) {
	if rec.Version != ht.events.byName[rec.Type].version {
		return nil, nil // its upcast has read all fields
	}

	_, d, _ := matchesStored(rec.Payload, state, ht.codec.encodeUnchecked)
	if d.Rest == nil && len(d.InList) == 0 {
		return nil, nil
	}

	fresh := slices.Concat(d.New, d.MaybeNew)
	suspect := len(d.Unknown) > 0 && len(fresh) > 0
	if suspect && ht.now().Sub(rec.Time) < jsondiff.RenamedWithin {
		renamed, err := ht.renames.mayBeRenamed(ctx, ht.store, st.Type, rec.Type, d.Unknown, fresh)
		if err != nil {
			return nil, err
		}
		if renamed {
			return nil, mismatchError("the state", ht.events.changeOf(st.Type, rec.Type, d.Unknown, fresh))
		}
		suspect = false
	}

	// Unknown fields in lists cannot be preserved. They block commands unless an operator has confirmed their removal.
	if len(d.InList) > 0 && ht.renames.shapes.Get(st.Type).Confirmed.Explains(rec.Type, d.InList, nil) {
		d.InList = nil
		if d.Rest == nil {
			return nil, nil
		}
	}

	suspect = (suspect && len(d.New) > 0) || bytes.HasSuffix(rec.Payload, []byte(suspectMark))
	u := &unknownFields{preserved: d.Rest, suspect: suspect}
	if len(d.InList) > 0 {
		u.inList = new(ht.events.changeOf(st.Type, rec.Type, d.InList, nil))
	}
	return u, nil
}

// decodeDurableState returns the durable state in an event, and its unknown fields.
func (ht *hostedType) decodeDurableState(ctx context.Context, st journal.Stream, rec journal.Recorded) (state any, u *unknownFields, err error) {
	e, err := ht.events.decode(ht.codec, rec)
	if err != nil {
		return state, nil, err
	}
	state = ht.applyEvent(ht.zero, e)
	u, err = ht.unknownFieldsOf(ctx, st, rec, state)
	return state, u, err
}

// addTo adds the unknown fields to encoded states.
func (u *unknownFields) addTo(events []journal.Event) {
	if u == nil {
		return
	}
	for i := range events {
		events[i].Payload = u.preserved.Into(events[i].Payload)
		if u.suspect {
			events[i].Payload = append(slices.Clip(events[i].Payload), suspectMark...)
		}
	}
}

// checkWritable returns the error for a command that cannot keep the unknown fields, nil if it can.
func (u *unknownFields) checkWritable() error {
	if u == nil || u.inList == nil {
		return nil
	}
	return sharding.Errorf(sharding.Unreadable, "nothing was written: the state has %s, which this program does not know and cannot keep in a list: update the program, or %s",
		jsondiff.Names(u.inList.Lost), describeRemoval(*u.inList))
}

// describeRemoval explains how to confirm the removal of fields in a list.
func describeRemoval(c shape.Change) string {
	return fmt.Sprintf("let each entity's next write discard those values permanently, by restarting the nodes with %s=%s", shape.Variable, c)
}
