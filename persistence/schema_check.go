package persistence

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// A codec skips stored fields that a type does not have, and does not set fields that were not stored.
// So a renamed field would silently become zero. To find that, a program encodes again what it has read,
// a state once for each activation. If the result differs from what was stored:
//
//	snapshot  is ignored, and the events are replayed
//	event     is refused if a field was probably renamed, see checkFields
//	NewState  keeps its unknown fields, or is refused like an event, see unknownFields

// encodeUnchecked encodes a value as the journal stores it, without checking it.
func (c typeCodec) encodeUnchecked(v any) ([]byte, error) {
	return roundtrip.Marshal(c.custom, v, roundtrip.Stored)
}

// encodeComplete is like encodeUnchecked, but includes empty fields.
func (c typeCodec) encodeComplete(v any) ([]byte, error) {
	b, err := c.encodeUnchecked(v)
	if err != nil {
		return nil, err
	}
	return jsondiff.Complete(b, reflect.TypeOf(v)), nil
}

// matchesStored reports whether encoding v with write reproduces stored. If not, d is the difference. compared is false
// if the difference cannot be computed, for example because the encoding is not JSON.
func matchesStored(stored []byte, v any, write func(any) ([]byte, error)) (fits bool, d jsondiff.Difference, compared bool) {
	back, err := write(v)
	if err != nil {
		return false, d, false
	}
	if bytes.Equal(stored, back) {
		return true, d, true
	}

	d, compared = jsondiff.Compare(stored, back, reflect.TypeOf(v))
	// Some codecs encode a value in several ways, and this may be another one.
	again, err := write(v)
	if err != nil || bytes.Equal(again, back) {
		return false, d, compared
	}
	if compared {
		return d.Rest == nil && len(d.InList)+len(d.New) == 0, d, true
	}
	return len(stored) == len(back), d, false
}

// matchesSnapshot is matchesStored for states encoded by encodeSnapshot or Export, of any version of this package.
func (c typeCodec) matchesSnapshot(stored []byte, complete bool, state any) (bool, jsondiff.Difference, bool) {
	if complete {
		return matchesStored(stored, state, c.encodeComplete)
	}
	return matchesStored(stored, state, c.Marshal)
}

// logUnusableSnapshot logs, once for each type, that this program cannot use its snapshots.
func (ht *hostedType) logUnusableSnapshot(ctx context.Context, st journal.Stream, d jsondiff.Difference, err error) {
	ht.loggedShape.Do(func() {
		ht.log.InfoContext(ctx, "snapshots do not fit the state type, replaying events instead", slog.String("entity_type", ht.name), slog.String("entity_id", st.ID),
			slog.String("unknown_fields", jsondiff.Names(d.MaskedUnknown())), slog.String("new_fields", jsondiff.Names(d.Masked(d.New))),
			slog.Any("error", err))
	})
}

// hasWholeHistory reports whether the journal has the history of an entity from its first event.
func hasWholeHistory(ctx context.Context, store journal.Streams, st journal.Stream) (bool, error) {
	page, err := store.Read(ctx, st, 0, 1)
	return page.Forgotten == 0, err
}

// strictCodec is the default codec, but also records whether a value was JSON
// without unknown fields.
type strictCodec struct {
	sharding.DefaultCodec

	// suspect is set if the last value was JSON with unknown fields.
	suspect bool
}

// Unmarshal implements sharding.Codec.
func (c *strictCodec) Unmarshal(b []byte, into any) error {
	c.suspect = false
	if len(b) > 0 && (b[0] == '{' || b[0] == '[') {
		if codec.UnmarshalComplete(b, into) {
			return nil
		}
		c.suspect = true
		reflect.ValueOf(into).Elem().SetZero()
	}
	return c.DefaultCodec.Unmarshal(b, into)
}

// decode decodes an event, and fails if one of its fields was probably renamed.
func (l *loading) decode(ctx context.Context, rec journal.Recorded) (any, error) {
	c := l.typ.codec
	if c.custom == nil {
		c.Codec = &l.strict
	}
	e, err := l.typ.events.decode(c, rec)
	if err != nil {
		return nil, storeio.Unreadable(err)
	}
	if l.typ.replaces { // finish checks the last one
		return e, nil
	}
	return e, l.checkFields(ctx, rec, e)
}

// checkFields compares an event with what this program would write. It checks the
// first event of each kind, and every recent event with unknown fields, because
// events of one kind may omit different fields.
func (l *loading) checkFields(ctx context.Context, rec journal.Recorded, e any) error {
	et := l.typ.events.byName[rec.Type]
	if rec.Version != et.version {
		return nil // its upcast handles the difference
	}

	first := l.checkedKinds&et.bit == 0
	l.checkedKinds |= et.bit
	if !first && !l.strict.suspect {
		return nil
	}
	recent := l.typ.now().Sub(rec.Time) < jsondiff.RenamedWithin
	if !first && !recent {
		return nil
	}

	// A rename appears as a stored field that the program does not know, together with one that was not stored.
	_, d, _ := matchesStored(rec.Payload, e, l.typ.codec.encodeUnchecked)
	fresh := slices.Concat(d.New, d.MaybeNew)
	if len(d.Unknown) == 0 || len(fresh) == 0 {
		return nil
	}

	if len(d.New) == 0 { // the omitted fields may have existed all along
		if !recent {
			return nil
		}
		if renamed, err := l.typ.renames.mayBeRenamed(ctx, l.typ.store, l.stream.Type, rec.Type, d.Unknown, fresh); !renamed {
			return err
		}
	} else if l.typ.renames.shapes.Get(l.stream.Type).Confirmed.Explains(rec.Type, d.Unknown, fresh) ||
		(recent && l.typ.renames.shapes.Explains(ctx, l.typ.store, l.stream.Type, rec.Type, d.Unknown, fresh)) {
		return nil
	}

	// Only a recent event prevents the load. For an older one, a warning is logged.
	mismatch := func() error {
		return mismatchError(fmt.Sprintf("event %d, a %q,", rec.Seq, rec.Type), l.typ.events.changeOf(l.stream.Type, rec.Type, d.Unknown, fresh))
	}
	if recent {
		return mismatch()
	}
	l.typ.loggedEvents.Do(func() {
		l.typ.log.WarnContext(ctx, "stored events lack fields of the event type, which stay empty",
			slog.String("entity_type", l.typ.name), slog.String("entity_id", l.ID), slog.Any("error", mismatch()))
	})
	return nil
}

// changeOf returns the change that accounts for a stored event or durable state that has unknown fields.
func (r registry) changeOf(entityType, event string, unknown, fresh []string) shape.Change {
	return shape.ChangeOf(entityType, event, shape.Paths(r.byName[event].typ), unknown, fresh)
}

// mismatchError is the error for an event or durable state in which a field was probably renamed.
func mismatchError(what string, c shape.Change) error {
	return storeio.Unreadablef("%s has %s, which this program does not know, and lacks %s: if a field was renamed, read the older ones with EventVersion; "+
		"if a newer release has stored it, update the program; to ignore the unknown values and read the missing ones as zero, restart the nodes with %s=%s",
		what, jsondiff.Names(c.Lost), jsondiff.Names(c.Gained), shape.Variable, c)
}

// snapshotMismatchError is the error for a snapshot that can neither be read without a loss nor be replaced by a replay.
func snapshotMismatchError(d jsondiff.Difference) error {
	text := fmt.Sprintf("the snapshot, whose events were deleted, has %s, which this program does not know",
		jsondiff.Names(d.MaskedUnknown()))
	if len(d.New) > 0 {
		text += fmt.Sprintf(", and lacks %s: restore the field's JSON name", jsondiff.Names(d.Masked(d.New)))
	}
	return storeio.Unreadablef("%s", text)
}
