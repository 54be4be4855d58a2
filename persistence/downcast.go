package persistence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// WriteVersion configures the type to store the named event in an older version. The
// previous release of your program can then read the event during a rolling update or after
// a rollback. Remove the call to WriteVersion once you no longer need to roll back to that
// release.
//
// downcast encodes an event in the older version. Call WriteVersion after [EventVersion].
// The upcast function passed to EventVersion must be able to decode the output of downcast.
// To avoid losing data, downcast may add fields that the older version did not have. The
// previous release ignores the added fields.
//
// If downcast returns an error or loses data, the event is stored in the current version
// instead. The node logs this fallback once per entity type, and package persistencetest
// reports the loss.
//
// For a type created by [NewState], pass "state" as the name. For such a type, downcast
// must not add a field that duplicates another field. The previous release would update the
// field that it knows and copy the added field unchanged, so the two would no longer match.
func WriteVersion[V, S, E any](t *Type[S, E], name string, version uint16, downcast func(V) ([]byte, error)) {
	et := t.events.byName[name]
	switch {
	case et == nil || et.typ != reflect.TypeFor[V]():
		t.addProblem("WriteVersion of event %q: no event of type %v has that name: call EventVersion before it", name, reflect.TypeFor[V]())
	case et.version == 1:
		t.addProblem("WriteVersion of event %q: it has only version 1: pass its current version to EventVersion", name)
	case version < 1 || version >= et.version:
		t.addProblem("WriteVersion of event %q: version %d is not an older one: it must be from 1 to %d", name, version, et.version-1)
	case downcast == nil:
		t.addProblem("WriteVersion of event %q: downcast is nil: a function that encodes version %d is required", name, version)
	case et.downcast != nil:
		t.addProblem("WriteVersion of event %q is called twice: only one version can be written", name)
	default:
		et.writeVersion, et.downcast = version, func(e any) ([]byte, error) { return downcast(typed[V](e)) }
		t.events.writesOlder = true
	}
}

// errLossy reports that an event or a message would lose data in its older version.
var errLossy = errors.New("the older version loses something")

// downcastAll converts encoded events to the versions of WriteVersion. Events that cannot be converted without loss are
// left unchanged, and err is the reason for one of them.
func (r registry) downcastAll(c typeCodec, events eventList, encoded []journal.Event) (err error) {
	if !r.writesOlder {
		return nil
	}
	for i := range encoded {
		et := r.byName[encoded[i].Type]
		if et.downcast == nil {
			continue
		}
		payload, why := et.encodeOlder(c, events.at(i), encoded[i].Payload)
		if why == nil {
			encoded[i].Version, encoded[i].Payload = et.writeVersion, payload
		} else if err == nil || errors.Is(why, errLossy) {
			err = fmt.Errorf("event %q cannot be stored as version %d: %w", et.name, et.writeVersion, why)
		}
	}
	return err
}

// encodeOlder encodes e in the older version. It fails unless the result decodes to the same value as present, the
// encoding in the current version.
func (et *eventType) encodeOlder(c typeCodec, e any, present []byte) ([]byte, error) {
	payload, err := et.downcast(e)
	if err != nil {
		return nil, err
	}
	back, err := et.decode(c, et.writeVersion, payload)
	if err != nil {
		return nil, fmt.Errorf("it cannot be read again: %w", err)
	}
	if b, err := c.encodeUnchecked(back); err == nil && bytes.Equal(b, present) {
		return payload, nil
	}

	want, err := et.decode(c, et.version, present)
	if err == nil && reflect.DeepEqual(back, want) {
		return payload, nil // some codecs encode a value in several ways
	}
	// This error is logged, so it has no values and no keys of maps, which may be personal data.
	if d := valuediff.Compare(want, back); err == nil && d != nil {
		if field, _, _ := strings.Cut(d.Path, "["); field != "" {
			return nil, fmt.Errorf("%w: %s changes when it is read back", errLossy, field)
		}
	}
	return nil, errLossy
}

// errNewerFields reports that a state must keep its current version, because a newer release has added fields that
// belong to that version.
var errNewerFields = errors.New("a newer release has added fields to it")

// downcast converts encoded events to the versions of WriteVersion. newHistory is set if
// they start a new history.
func (e *entity) downcast(ctx context.Context, events eventList, encoded []journal.Event, newHistory bool) {
	if !e.typ.events.writesOlder || len(encoded) == 0 {
		return
	}
	why := errNewerFields
	if e.unknown == nil || newHistory {
		why = e.typ.events.downcastAll(e.typ.codec, events, encoded)
	}
	if e.typ.check != nil && errors.Is(why, errLossy) {
		e.typ.check(why)
	}

	if why != nil {
		e.typ.loggedNewer.Do(func() {
			e.typ.log.WarnContext(ctx, "an event is stored in its present version, so releases that know only the older one refuse its entity",
				slog.String("entity_type", e.typ.name), slog.String("entity_id", e.activation.ID), slog.Any("error", why))
		})
	}
}
