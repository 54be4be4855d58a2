package projection

import (
	"context"
	"fmt"
	"reflect"

	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// A decoder returns an event together with its set fields that the program does not know.
type decoder = func(context.Context, journal.Recorded) (any, shapes.Unknown, error)

// storedEvents is implemented by the field Shapes in the definition of a persistence.Type.
type storedEvents interface {
	Decoder(store journal.Streams) decoder
}

// decoderOf returns the decoder of a source. own is the result of its method Decoder.
func decoderOf(source any, store journal.Streams, own func(journal.Recorded) (any, error)) decoder {
	var checked decoder
	if e, ok := source.(sharding.Entity); ok {
		if events, ok := e.Definition().Shapes.(storedEvents); ok {
			checked = events.Decoder(store)
		}
	}

	// A type that embeds a persistence.Type may override Decoder, so only the unknown fields come from the embedded one.
	typ := reflect.TypeOf(source)
	if checked != nil && typ.Kind() == reflect.Pointer && typ.Elem().PkgPath() == reflect.TypeFor[persistence.Settings]().PkgPath() {
		return checked
	}
	return func(ctx context.Context, rec journal.Recorded) (e any, unknown shapes.Unknown, err error) {
		if checked != nil {
			_, unknown, _ = checked(ctx, rec)
		}
		e, err = own(rec)
		return e, unknown, err
	}
}

// newChecker returns a checker for events that have already been read.
func (eng *engine) newChecker() *shapes.Checker {
	return &shapes.Checker{Cache: eng.shapes, Store: eng.store}
}

// checkFields returns an error if an event must wait because of its unknown fields.
func (f *follower) checkFields(ctx context.Context, checker *shapes.Checker, t *journal.Tailed, unknown shapes.Unknown) error {
	if unknown.IsEmpty() || (f.reaction != nil && t.Seq <= f.outcomes().current().Finished[t.ID]) {
		return nil
	}
	if err := checker.Check(ctx, unknown); err != nil {
		return fmt.Errorf("event %d, a %q, waits: %w", t.Seq, t.Type, err)
	}
	return nil
}

// SourceName returns the stored name of the type whose events the projection handles.
func (h hosted) SourceName() string { return h.cfg.Source.Name() }
