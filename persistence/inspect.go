package persistence

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// An Inspector reads the stored entities of one type for the management API. The Inspector
// does not start the entities, and its caller does not need to know their Go types.
// An Inspector is safe for concurrent use.
//
// Internal to Holdfast: it can change in any release.
type Inspector struct {
	kind     *kind
	settings *Settings
	store    journal.Streams
}

// Inspected is the stored state of an entity.
//
// Internal to Holdfast: it can change in any release.
type Inspected struct {
	// Result contains the entity's state, unless Err is set. Result.Seq is valid even if Err
	// is set.
	Result[any]
	// Reminders are sorted by due time.
	Reminders []Reminder
	// Err is the reason why this program cannot rebuild the state from the stored data.
	Err error
}

// NewInspector returns an Inspector for the entity type that d defines. The type must come
// from this package, although it may be wrapped by a proxy or a workflow. For any other
// type, NewInspector returns nil.
//
// Internal to Holdfast: it can change in any release.
func NewInspector(d *sharding.Definition, store journal.Streams) *Inspector {
	for _, def := range d.Methods {
		m, _ := def.Invoke.(method)
		if t, ok := m.owner.(inspectable); ok {
			return t.inspector(store)
		}
	}
	return nil
}

type inspectable interface {
	inspector(store journal.Streams) *Inspector
}

func (t *Type[S, E]) inspector(store journal.Streams) *Inspector {
	return &Inspector{&t.kind, &t.Settings, store}
}

// KeepsHistory reports whether the type is event-sourced, as opposed to a durable state.
func (in *Inspector) KeepsHistory() bool { return !in.kind.replaces }

// Exists reports whether an entity has a stored state. If the entity was erased and has
// stored no event since, exists is false and erased is true. Both results are false for an
// entity that has never stored an event, for example because all its commands were
// rejected.
func (in *Inspector) Exists(ctx context.Context, id string) (exists, erased bool, err error) {
	st := in.kind.stream(in.settings, id)
	page, err := in.store.Read(ctx, st, 0, 1)
	if err != nil || len(page.Events) > 0 || page.Forgotten == 0 {
		return len(page.Events) > 0, false, err
	}
	snap, ok, err := in.store.Snapshot(ctx, st)
	exists = ok && !isErased(snap)
	return exists, !exists, err
}

// Load returns the stored state of an entity, which reflects every acknowledged command.
// Load returns an error only if the store fails. If the stored data cannot be decoded or
// applied, Load reports the problem in [Inspected.Err].
func (in *Inspector) Load(ctx context.Context, id string) (Inspected, error) {
	out, err := in.load(ctx, id)
	if err == nil || !storeio.IsUnreadable(err) {
		return out, err
	}
	out = Inspected{Err: err}
	out.Seq, err = in.lastSeq(ctx, id)
	return out, err
}

func (in *Inspector) load(ctx context.Context, id string) (out Inspected, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = storeio.Unreadablef("the entity's code panicked: %v", r)
		}
	}()
	if out.Result, err = in.kind.loadStored(ctx, in.settings, in.store, id); err != nil || in.kind.remind == nil {
		return out, err
	}
	out.Reminders = slices.Clone(in.kind.remind.pending(out.State))
	slices.SortStableFunc(out.Reminders, func(a, b Reminder) int { return a.Due.Compare(b.Due) })
	return out, nil
}

// lastSeq finds the number of an entity's last event by exponential search.
func (in *Inspector) lastSeq(ctx context.Context, id string) (last uint64, err error) {
	st := in.kind.stream(in.settings, id)
	for step := uint64(1); step > 0; {
		page, err := in.store.Read(ctx, st, last+step-1, 1)
		switch {
		case err != nil:
			return 0, fmt.Errorf("persistence: %s/%s: %w", st.Type, id, err)
		case len(page.Events) > 0:
			last, step = page.Events[0].Seq, step*2
		default:
			last, step = max(last, page.Forgotten), step/2
		}
	}
	return last, nil
}

// Decode decodes a stored event of the type.
func (in *Inspector) Decode(rec journal.Recorded) (any, error) {
	events := in.kind.events.withPlainVariant()
	return recoverDecode(rec, func() (any, error) { return events.decode(codecOf(in.settings), rec) })
}
