package persistence

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Imported is a record of another system's journal, converted for [Import].
type Imported[E any] struct {
	// ID is the entity's ID, including the prefix of its tenant if it has one.
	ID string
	// Seq is the record's number in the other journal. An entity's numbers must be consecutive, and must start
	// at 1 unless Start is set. For a durable state, Seq is the revision. Stored events get their own numbers.
	Seq uint64
	// Time is when the record was written. It is stored with the events.
	Time time.Time
	// Events are the result of the conversion. Leave the field empty to drop an obsolete record.
	Events []E
	// Start marks a record that holds the entity's starting state, because the events up to Seq have been
	// deleted. Its Events must produce that state from the zero state. Only an entity's first record may set it.
	Start bool
	// Replace discards the history that earlier imports have stored, for example after a mistake in the conversion. Only
	// the value in an entity's first record is used. If no record has Events, the entity is left empty.
	Replace bool
}

// ErrOtherEvents is returned by [Import] for an entity whose stored events differ from the imported ones, or
// can no longer be compared because they have been erased or deleted.
var ErrOtherEvents = sharding.Reject("other-events")

var (
	errOutOfSequence  = errors.New("out of sequence")
	errImportTooLarge = errors.New("an imported event may have at most about 750 kB")
)

// importRemedies returns advice for the failures in err, once for each kind.
func importRemedies(err error) (text string) {
	if errors.Is(err, ErrOtherEvents) {
		text += "\nother-events: omit the entities that commands have changed or erased, because an import never overwrites them. " +
			"For other entities whose conversion has changed, set Imported.Replace"
	}
	if errors.Is(err, errOutOfSequence) {
		text += "\nout of sequence: sort the records by entity and number, and pass obsolete ones without Events. " +
			"If the first events were deleted, set Start on a snapshot that the remaining ones continue"
	}
	if errors.Is(err, errTooRecent) {
		text += "\ntoo-recent: import into a new store, or select the reaction's first event with projection.From"
	}
	return text
}

// Import stores the histories of entities from another system, with their original times and order. It
// blocks until it has read all records, and returns the number of events that it has added. The records of
// an entity must be adjacent and in order. A type created by [NewState] takes one record per entity, whose
// only event is the state.
//
// Import sends the events to the entities' owners in batches, so its memory does not grow with the
// journal. Each event must survive the codec and Apply, like the event of a command. No command function and
// no [Effect] is called. Views receive the events. A reaction receives them only if it starts with
// projection.From. An event that a reaction with projection.FromNow would handle is rejected.
//
// It is safe to repeat Import, for example after a crash. It compares the events that an entity already has,
// and adds the rest, so the conversion must return the same events each time. An entity may have events of its
// own after the last imported one. Any other difference is reported as [ErrOtherEvents].
//
// An entity's history is replaced if its first record has a higher Seq than before, or sets Replace. That is the case
// for a durable state that has changed, and for a history that now starts with a later snapshot. Only a history that
// an import has stored in the last 30 days, and that no command has changed, can be replaced. Unless the type is a
// durable state, its views then report a defect until they are rebuilt.
//
// If an entity or one of its records is rejected, Import continues with the next entity, up to 100 times.
// It stops if records yields an error, or if the cluster is unavailable for a minute. The returned
// error identifies each failed entity. Entities may then have only the first part of their history, so keep
// callers away until Import has returned nil.
//
// A reminder or an expiry could also act on such a partial history. For a type that has either, the
// nodes must therefore have started on a store that was held with "holdfast journal hold". So must they to replace a
// history that a reaction reads. The field Import of app.Command takes care of that.
func Import[S, E any](ctx context.Context, r sharding.Router, t *Type[S, E], records iter.Seq2[Imported[E], error]) (int64, error) {
	return t.importAll(ctx, r, &t.Settings, func(yield func(importRecord, error) bool) {
		records(func(rec Imported[E], err error) bool {
			return yield(importRecord{rec.ID, rec.Seq, rec.Time, list[E](rec.Events), rec.Start, rec.Replace}, err)
		})
	})
}

const (
	// importCalls limits the batches in flight, and importBytes the approximate size of each.
	importCalls, importBytes = 256, 128 << 10
	// maxImportFailures is the number of rejected entities at which an import stops.
	maxImportFailures = 100
	// importPatience is how long a batch is retried.
	importPatience = time.Minute
)

// importRecord is an Imported without its type parameter.
type importRecord struct {
	id             string
	seq            uint64
	time           time.Time
	events         eventList
	start, replace bool
}

// importer divides records into batches, and sends the batches of different entities concurrently.
type importer struct {
	kind   *kind
	events registry
	codec  typeCodec
	router sharding.Router
	stop   context.CancelCauseFunc

	slots chan struct{}
	calls sync.WaitGroup
	added atomic.Int64

	mu       sync.Mutex
	failures []error
}

// importedEntity is the entity whose records are being read.
type importedEntity struct {
	id string
	// seq is the number of its latest record.
	seq   uint64
	batch importBatch
	bytes int
	// sent is closed when the previous batch has finished. It is nil before the first one.
	sent   chan struct{}
	failed atomic.Bool
}

func (k *kind) importAll(ctx context.Context, r sharding.Router, s *Settings, records iter.Seq2[importRecord, error]) (int64, error) {
	if err := k.validate(s); err != nil {
		return 0, fmt.Errorf("persistence: entity type %q: %w", k.name, err)
	}

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	im := &importer{
		kind: k, events: k.events.withPlainVariant(), codec: codecOf(s), router: r, stop: stop, slots: make(chan struct{}, importCalls),
	}
	err := im.read(ctx, records)
	im.calls.Wait()

	if err := errors.Join(append(im.failures, err, context.Cause(ctx))...); err != nil {
		return im.added.Load(), fmt.Errorf("persistence: the import of %q is incomplete:\n%w%s", k.name, err, importRemedies(err))
	}
	return im.added.Load(), nil
}

// read sends all records. It returns only their own error.
func (im *importer) read(ctx context.Context, records iter.Seq2[importRecord, error]) error {
	var current *importedEntity
	for rec, err := range records {
		if err != nil || ctx.Err() != nil {
			return err
		}

		if current != nil && current.id != rec.id {
			im.send(ctx, current, true)
			current = nil
		}
		if current == nil {
			current = &importedEntity{id: rec.id, batch: importBatch{First: rec.seq, Replace: rec.replace}}
		}
		if current.failed.Load() {
			continue
		}
		if err := im.add(ctx, current, rec); err != nil {
			im.reject(current, fmt.Errorf("%s %.200q, record %d: %w", im.kind.name, rec.id, rec.seq, err))
		}
	}

	if current != nil {
		im.send(ctx, current, true)
	}
	return nil
}

// add adds the events of a record to its entity's batch, and sends full batches.
func (im *importer) add(ctx context.Context, to *importedEntity, rec importRecord) error {
	if err := rec.check(to.seq, im.kind.replaces); err != nil {
		return err
	}
	to.seq = rec.seq

	// Check the size before encoding where that is possible, because the encoding needs several times as much memory.
	for i := range rec.events.count() {
		event := rec.events.at(i)
		if et := im.events.byType[reflect.TypeOf(event)]; et != nil && et.values.MinSize(im.codec.custom, event) > journal.MaxEvent {
			return errImportTooLarge
		}
	}

	var buffer [4]any
	encoded, _, err := im.events.encode(im.codec, rec.events, buffer[:0])
	if err != nil {
		return err
	}
	_ = im.events.downcastAll(im.codec, rec.events, encoded) // events without an older version stay in the current one

	for _, e := range encoded {
		if len(e.Payload) > journal.MaxEvent {
			return errImportTooLarge
		}
		size := len(e.Type) + len(e.Payload)
		if n := len(to.batch.Events); n == journal.MaxEvents || (n > 0 && to.bytes+size > importBytes) {
			im.send(ctx, to, false)
		}
		to.batch.Events = append(to.batch.Events, importedEvent{e.Type, e.Version, e.Payload, rec.time.UnixNano()})
		to.bytes += size
	}
	return nil
}

// check returns an error unless the record may follow the one with the number previous, which is 0 for none.
func (rec importRecord) check(previous uint64, durableState bool) error {
	switch {
	case len(rec.id) > journal.MaxStreamID:
		return fmt.Errorf("its ID must have at most %d bytes; got %d", journal.MaxStreamID, len(rec.id))
	case rec.seq == 0:
		return errors.New("the field Seq is required, and starts at 1")
	case rec.time.Unix() <= 0 || rec.time.Year() > 2261: // stores keep Unix nanoseconds
		return fmt.Errorf("its Time must be the time at which it was written; got %v", rec.time)
	case durableState && (previous > 0 || rec.events.count() != 1):
		return errors.New("a durable state must have one record, with one state")
	case previous > 0 && rec.seq != previous+1:
		return fmt.Errorf("%w: it follows record %d", errOutOfSequence, previous)
	case rec.start && previous > 0:
		return errors.New("only the first record of an entity may set Start")
	case previous == 0 && rec.seq > 1 && !rec.start && !durableState:
		return fmt.Errorf("%w: the earlier records are missing", errOutOfSequence)
	}
	return nil
}

// send sends the entity's batch in the background, after its previous one. It blocks while too many are in flight.
func (im *importer) send(ctx context.Context, to *importedEntity, last bool) {
	batch, previous, done := to.batch, to.sent, make(chan struct{})
	if len(batch.Events) == 0 && !batch.mayReplace() {
		return
	}
	batch.Last = last
	to.batch, to.bytes, to.sent = importBatch{After: batch.After + uint64(len(batch.Events)), First: batch.First}, 0, done

	im.slots <- struct{}{}
	im.calls.Go(func() {
		defer func() { <-im.slots }()
		defer close(done)
		if previous != nil {
			<-previous
		}
		if to.failed.Load() || ctx.Err() != nil {
			return
		}

		switch err := im.ask(ctx, to.id, batch); {
		case err == nil:
		case isEntityFault(err):
			im.reject(to, fmt.Errorf("%s %q: %w", im.kind.name, to.id, err))
		default:
			im.stop(err)
		}
	})
}

// ask sends a batch, and retries it while the cluster is unavailable. The owner recognizes events that it already has.
func (im *importer) ask(ctx context.Context, id string, batch importBatch) error {
	ctx, cancel := context.WithTimeout(ctx, importPatience)
	defer cancel()
	for retry := (wait.Backoff{Min: 20 * time.Millisecond, Max: time.Second}); ; {
		reply, err := im.router.RouteAsk(ctx, im.kind.name, id, importMethod, batch)
		if err == nil {
			im.added.Add(typed[int64](reply))
			return nil
		}

		code := sharding.CodeOf(err)
		temporary := code == sharding.Unavailable || code == sharding.Overloaded || code == sharding.Lost || code == sharding.Dropped
		if !temporary || !wait.Sleep(ctx, retry.Next()) {
			return err
		}
	}
}

// isEntityFault reports whether a batch has failed for a reason that does not affect other entities.
func isEntityFault(err error) bool {
	code := sharding.CodeOf(err)
	return !errors.Is(err, errNotHeld) &&
		(code == sharding.Rejected || code == sharding.Malformed || code == sharding.TooLarge || code == sharding.Unreadable)
}

// reject records the first failure of an entity, whose remaining records are then skipped.
func (im *importer) reject(e *importedEntity, err error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if e.failed.Swap(true) || len(im.failures) == maxImportFailures {
		return
	}

	im.failures = append(im.failures, err)
	if len(im.failures) == maxImportFailures {
		im.stop(fmt.Errorf("stopped after %d rejected entities", maxImportFailures))
	}
}
