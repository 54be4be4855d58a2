package archive

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// batchBytes is the size of the contents at which a batch ends.
const batchBytes = 1 << 20

// Options of Export, Import and Copy.
type Options struct {
	// Force lets the operation proceed even if a cluster appears to be running (see
	// [ErrAlive]). If the cluster really is running, the copy may miss some of its writes.
	Force bool
	// Hold makes [Import] mark its target as [Hold] does, before any node can start on it.
	Hold bool
	// Owner is the name of the importer in the claim rows. Defaults to "import".
	Owner string
	// Progress receives a line of text about every five seconds, unless it is nil.
	Progress io.Writer
}

// Export writes the contents of the store to w as an archive. If Export returns an error,
// the archive is incomplete. The error is [ErrAlive], [ErrUnfinished], [ErrDamaged], or an
// error from the store or from w.
func Export(ctx context.Context, s journal.Journal, w io.Writer, o Options) (Footer, error) {
	ctx = bulk.Patient(ctx)
	clusters, types, err := checkSource(ctx, s, o.Force)
	if err != nil {
		return Footer{}, err
	}

	omit, err := omitFilter(ctx, s)
	if err != nil {
		return Footer{}, err
	}
	carried, err := carriedRows(ctx, s, types)
	if err != nil {
		return Footer{}, err
	}

	clusters = slices.Concat(clusters, ownerRows(types), carried)
	out := newWriter(w)
	if err := out.write(line{Header: &Header{Format: Format, Time: time.Now().UTC(), Clusters: clusters}}); err != nil {
		return Footer{}, err
	}

	positions, status := carry.Positions{}, newProgress(o)
	for c, err := range readStore(ctx, s, omit) {
		if err != nil {
			return Footer{}, err
		}
		positions.Add(c.stream)
		records, err := c.commands(ctx)
		if err != nil {
			return Footer{}, err
		}
		x := &exporter{stream: c.stream, counts: &out.footer.Counts, emit: out.writeBatch, forgotten: c.Forgotten, last: c.Forgotten}
		if err := x.export(records, c.Snapshot, c.events(ctx, 0)); err != nil {
			return Footer{}, err
		}
		status.report("exported", out.footer.Counts)
	}

	// The backlogs come last, so that they cover all exported events even if Options.Force is set.
	if err := positions.Measure(ctx, s, func(st journal.Stream, b carry.Backlog) error {
		return exportBacklog(&exporter{stream: st, counts: &out.footer.Counts, emit: out.writeBatch}, b)
	}); err != nil {
		return Footer{}, fmt.Errorf("archive: %w", err)
	}

	if err := out.finish(); err != nil {
		return Footer{}, err
	}
	return out.footer, nil
}

// exporter writes one stream. A batch has events of the same time. Each command follows the event at which it
// was recorded, and the snapshot is at the end.
type exporter struct {
	emit      func(*batch) error
	counts    *Counts
	stream    journal.Stream
	forgotten uint64
	last      uint64
	open      *batch
	wrote     bool
}

// export writes the events after x.last, with records and a snapshot, which may be nil.
func (x *exporter) export(records []journal.Command, snap *journal.Snapshot, events iter.Seq2[*journal.Recorded, error]) error {
	st := x.stream
	// upTo writes the records before or at an event.
	upTo := func(seq uint64) error {
		for ; len(records) > 0 && records[0].Seq <= seq; records = records[1:] {
			if err := x.addCommand(records[0]); err != nil {
				return err
			}
		}
		return nil
	}
	for e, err := range events {
		if err != nil {
			return err
		}
		if e.Seq != x.last+1 {
			return fmt.Errorf("%w: stream %s/%s has event %d after %d: see verify", ErrDamaged, st.Type, st.ID, e.Seq, x.last)
		}
		if err := upTo(x.last); err != nil {
			return err
		}
		if err := x.addEvent(e); err != nil {
			return err
		}
	}

	if err := upTo(x.last); err != nil {
		return err
	}
	if len(records) > 0 {
		c := records[0]
		return fmt.Errorf("%w: stream %s/%s has the record of command %q at %d, behind its last event %d: see verify", ErrDamaged, st.Type, st.ID, c.ID, c.Seq, x.last)
	}
	return x.endStream(snap)
}

// exportBacklog writes a stream that the source does not have.
func exportBacklog(x *exporter, b carry.Backlog) error {
	now := time.Now()
	for _, e := range b.Events() {
		if err := x.addEvent(&journal.Recorded{Event: e, Seq: x.last + 1, Time: now}); err != nil {
			return err
		}
	}
	return x.flush()
}

// addEvent adds an event to the open batch, or starts a new batch.
func (x *exporter) addEvent(e *journal.Recorded) error {
	token := [3]uint64{e.Token.Generation, e.Token.Epoch, e.Token.Activation}
	b := x.open
	// The events of a batch share one time and one token.
	if b != nil && (!b.Time.Equal(e.Time) || *b.Token != token || len(b.Events) == journal.MaxEvents || b.size() >= batchBytes) {
		if err := x.flush(); err != nil {
			return err
		}
		b = nil
	}

	if b == nil {
		b = x.batch()
		b.Time, b.Token = e.Time.UTC(), &token
		x.open = b
	}

	b.Events = append(b.Events, event{e.Type, e.Version, e.Payload})
	x.last = e.Seq
	x.counts.Events++
	return nil
}

// addCommand adds a record to the batch with which it was appended, or writes it in its own batch.
func (x *exporter) addCommand(c journal.Command) error {
	b := x.open
	if b == nil || !b.Time.Equal(c.Time) || c.Seq != x.last {
		if err := x.flush(); err != nil {
			return err
		}
		b = x.batch()
		b.After, b.Time = c.Seq, c.Time.UTC()
		x.open = b
	}
	b.Command = &command{c.ID, c.Hash[:], c.Reply}
	x.counts.Commands++
	return x.flush()
}

func (x *exporter) batch() *batch {
	b := &batch{Type: x.stream.Type, ID: x.stream.ID, After: x.last}
	if !x.wrote {
		b.Forgotten = x.forgotten
	}
	return b
}

func (x *exporter) flush() error {
	if x.open == nil {
		return nil
	}
	b := x.open
	x.open = nil
	if !x.wrote {
		x.wrote = true
		x.counts.Streams++
	}
	return x.emit(b)
}

// endStream writes the snapshot. If the stream has only its number left, it writes that.
func (x *exporter) endStream(snap *journal.Snapshot) error {
	if err := x.flush(); err != nil {
		return err
	}
	switch {
	case snap != nil && (snap.Seq == 0 || snap.Seq > x.last):
		return fmt.Errorf("%w: stream %s/%s has a snapshot of event %d, its last is %d: see verify", ErrDamaged, x.stream.Type, x.stream.ID, snap.Seq, x.last)
	case snap != nil:
		x.open = x.batch()
		x.open.Snapshot = &snapshot{snap.Seq, snap.Payload}
		x.counts.Snapshots++
	case !x.wrote && x.forgotten > 0:
		x.open = x.batch()
	}
	return x.flush()
}
