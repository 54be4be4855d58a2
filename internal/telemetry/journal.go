package telemetry

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Journal wraps j to record metrics in m and traces in t for its operations. m, t or both
// may be nil. The wrapper does not implement the optional interfaces that j may have. To
// use those, get j back from the wrapper's Unwrap method.
func Journal(j journal.Journal, m *Metrics, t *Tracing) journal.Journal {
	if m == nil && t == nil {
		return j
	}
	return &observed{Journal: j, m: m, t: t}
}

type observed struct {
	journal.Journal

	m *Metrics
	t *Tracing
}

// Unwrap returns the journal that is measured.
func (o *observed) Unwrap() journal.Journal { return o.Journal }

// Bulk returns the bulk operations of the journal, which are not measured. They remain valid because the wrapper
// does not change any data.
func (o *observed) Bulk() bulk.Access {
	a := bulk.Of(o.Journal)
	a.Store = o
	return a
}

// begin starts the measurement and the span of an operation. Call the returned function to finish
// both.
func (o *observed) begin(ctx context.Context, op, entityType, id string) (context.Context, func(err error)) {
	began := time.Now()
	span := trace.Span(nil)
	if o.t != nil {
		ctx, span = o.t.startStoreSpan(ctx, op, entityType, id)
	}
	return ctx, func(err error) {
		outcome := journalOutcome(err)
		if o.m != nil {
			o.m.journal.Record(ctx, time.Since(began).Seconds(), o.m.done.forKey(done{op, outcome})...)
		}
		if span != nil {
			finishSpan(span, err, outcome)
		}
	}
}

// attributed is a low-cardinality set of attributes.
type attributed interface {
	comparable
	attributes() attribute.Set
}

// options caches the attributes of frequent measurements.
type options[K attributed] struct {
	mu sync.RWMutex
	by map[K][]metric.RecordOption
}

func (o *options[K]) forKey(k K) []metric.RecordOption {
	o.mu.RLock()
	known := o.by[k]
	o.mu.RUnlock()
	if known != nil {
		return known
	}
	made := []metric.RecordOption{metric.WithAttributeSet(k.attributes())}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.by == nil {
		o.by = map[K][]metric.RecordOption{}
	}
	o.by[k] = made
	return made
}

// done has the attributes of a completed operation of the journal.
type done struct{ op, outcome string }

func (d done) attributes() attribute.Set {
	return attribute.NewSet(attribute.String(attrOp, d.op), attribute.String(attrOutcome, d.outcome))
}

// Append implements journal.Streams.
func (o *observed) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	var s journal.Stream
	if len(batch) > 0 {
		s = batch[0].Stream
	}
	ctx, end := o.begin(ctx, "append", s.Type, s.ID)
	var measured write
	if o.m != nil {
		measured = o.m.lag.begin(time.Now())
	}

	results := o.Journal.Append(ctx, batch)
	var first error
	bytes := 0
	for i, r := range results {
		switch {
		case r.Err == nil:
			bytes += batch[i].Size()
		case first == nil:
			first = r.Err
		}
	}

	measured.end(time.Now(), first)
	if o.m != nil && bytes > 0 {
		o.m.counts.counter(journalBytes, "").Add(int64(bytes))
	}
	end(first)
	return results
}

// AppendAtomic implements journal.Transactor.
func (o *observed) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	var s journal.Stream
	if len(batch) > 0 {
		s = batch[len(batch)-1].Stream // the entity that writes
	}
	ctx, end := o.begin(ctx, "append", s.Type, s.ID)
	var measured write
	if o.m != nil {
		measured = o.m.lag.begin(time.Now())
	}

	err := journal.AppendAtomic(ctx, o.Journal, batch)
	measured.end(time.Now(), err)
	if o.m != nil && err == nil {
		bytes := 0
		for i := range batch {
			bytes += batch[i].Size()
		}
		o.m.counts.counter(journalBytes, "").Add(int64(bytes))
	}
	end(err)
	return err
}

// Self implements journal.Loader and journal.Overwriter.
func (o *observed) Self() journal.Streams { return o }

// Overwrite implements journal.Overwriter.
func (o *observed) Overwrite(ctx context.Context, a journal.Append) (seq uint64, err error) {
	overwriter, ok := o.Journal.(journal.Overwriter)
	if !ok || overwriter.Self() != o.Journal {
		return 0, errors.ErrUnsupported
	}
	ctx, end := o.begin(ctx, "append", a.Stream.Type, a.Stream.ID)
	defer func() { end(err) }()
	if o.m == nil {
		return overwriter.Overwrite(ctx, a)
	}

	measured := o.m.lag.begin(time.Now())
	seq, err = overwriter.Overwrite(ctx, a)
	measured.end(time.Now(), err)
	if err == nil {
		o.m.counts.counter(journalBytes, "").Add(int64(a.Size()))
	}
	return seq, err
}

// Read implements journal.Streams.
func (o *observed) Read(ctx context.Context, s journal.Stream, after uint64, limit int) (page journal.Page, err error) {
	ctx, end := o.begin(ctx, "read", s.Type, s.ID)
	defer func() { end(err) }()
	return o.Journal.Read(ctx, s, after, limit)
}

// Load implements journal.Loader.
func (o *observed) Load(ctx context.Context, s journal.Stream) (head journal.Head, err error) {
	loader, ok := o.Journal.(journal.Loader)
	if !ok || loader.Self() != o.Journal {
		return head, errors.ErrUnsupported
	}
	ctx, end := o.begin(ctx, "read", s.Type, s.ID)
	defer func() { end(err) }()
	return loader.Load(ctx, s)
}

// Snapshot implements journal.Streams.
func (o *observed) Snapshot(ctx context.Context, s journal.Stream) (snap journal.Snapshot, ok bool, err error) {
	ctx, end := o.begin(ctx, "snapshot", s.Type, s.ID)
	defer func() { end(err) }()
	return o.Journal.Snapshot(ctx, s)
}

// Command implements journal.Streams.
func (o *observed) Command(ctx context.Context, s journal.Stream, id string) (cmd journal.Command, ok bool, err error) {
	ctx, end := o.begin(ctx, "command", s.Type, s.ID)
	defer func() { end(err) }()
	return o.Journal.Command(ctx, s, id)
}

// Claim implements journal.Streams.
func (o *observed) Claim(ctx context.Context, s journal.Shard, generation, epoch uint64, owner string) (token journal.Token, err error) {
	ctx, end := o.begin(ctx, "claim", s.Type, "")
	defer func() { end(err) }()
	return o.Journal.Claim(ctx, s, generation, epoch, owner)
}

// Tail implements journal.Tailer.
func (o *observed) Tail(ctx context.Context, s journal.Slice, after journal.Offset, limit int) (page journal.TailPage, err error) {
	ctx, end := o.begin(ctx, "tail", s.Type, "")
	defer func() { end(err) }()
	return o.Journal.Tail(ctx, s, after, limit)
}

// TailSlices implements journal.SlicesTailer if the store does.
func (o *observed) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (pages map[int]journal.TailPage, err error) {
	if len(after) > 0 {
		var end func(error)
		ctx, end = o.begin(ctx, "tail", entityType, "")
		defer func() { end(err) }()
	}
	return journal.TailSlices(ctx, o.Journal, entityType, after, limit)
}

// journalOutcome returns the kind of an error, "ok" for nil.
func journalOutcome(err error) string {
	if err == nil {
		return "ok"
	}
	if _, ok := errors.AsType[*journal.FencedError](err); ok {
		return "fenced"
	}
	if _, ok := errors.AsType[*journal.ConflictError](err); ok {
		return "conflict"
	}
	if _, ok := errors.AsType[*journal.DuplicateError](err); ok {
		return "duplicate"
	}

	switch {
	case errors.Is(err, journal.ErrUnknown):
		return "unknown"
	case errors.Is(err, journal.ErrUnavailable), errors.Is(err, journal.ErrClosed):
		return "unavailable"
	}
	return "error"
}
