package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// group and groupBytes limit one call of Append.
const (
	group      = 1024
	groupBytes = 4 << 20
)

// placeholder is the type of events that are written in place of forgotten ones, and then forgotten.
const placeholder = "forgotten"

// Import reads an archive from r and writes its contents to an empty store. The store
// then has the unfinished work of the original, so set o.Hold unless it replaces the original.
//
// Import checks the store before writing anything, and returns [ErrNotEmpty],
// [ErrUnfinished] or [ErrAlive] if the store is unsuitable. If Import fails after that,
// with [ErrMalformed] or an error from the store, the store holds a partial import. Empty
// the store before trying again.
func Import(ctx context.Context, r io.Reader, s journal.Journal, o Options) (Footer, error) {
	ctx = bulk.Patient(ctx)
	in := newReader(r)
	h, err := in.readHeader()
	if err != nil {
		return Footer{}, err
	}
	if err := checkEmpty(ctx, s); err != nil {
		return Footer{}, err
	}

	rows, err := Clusters(ctx, s)
	if err != nil {
		return Footer{}, err
	}
	if err := checkStopped("target", rows); err != nil && !o.Force {
		return Footer{}, err
	}

	m := &importer{target: newTarget(s, o)}
	m.setClusters(h.Clusters, rows)
	// Write the row of the import first, and clear it last.
	if err := m.setVoters(ctx, append([]string{importRow}, m.names...), []string{absentVoter}); err != nil {
		return Footer{}, err
	}

	f, err := m.importAll(ctx, in, newProgress(o))
	if err != nil {
		return Footer{}, fmt.Errorf("%w (the target holds a part of the archive: empty it before the next import)", err)
	}
	if err := m.storeRows(ctx, h.Clusters); err != nil {
		return Footer{}, err
	}
	if o.Hold {
		if err := markHeld(ctx, s); err != nil {
			return Footer{}, err
		}
	}
	if err := m.setVoters(ctx, append(m.names, importRow), nil); err != nil {
		return Footer{}, err
	}
	return f, nil
}

// checkEmpty returns an error if the store has a stream.
func checkEmpty(ctx context.Context, s journal.Journal) error {
	unusable := checkUsable(ctx, s)
	if unusable != nil && !errors.Is(unusable, mark.ErrHeld) { // the streams of a finished copy are the better reason
		return unusable
	}
	for st, err := range listStreams(ctx, s) {
		if err != nil {
			return err
		}
		return fmt.Errorf("%w: it has stream %s/%s: an archive is imported whole, into a store without streams", ErrNotEmpty, st.Type, st.ID)
	}
	return unusable
}

// importer converts batches to appends.
type importer struct {
	*target

	// removals are executed before the pending appends.
	removals []bulk.Removal
	pending  []journal.Append
	size     int

	// The state of the stream that is being written.
	stream    journal.Stream
	began     bool
	at        uint64 // last event that was written
	forgotten uint64
	padded    bool   // the next append must forget all earlier events
	forgetTo  uint64 // the snapshot must forget the events up to this one
	held      journal.Token
	footer    Footer
}

// beginStream starts a stream whose last event in the target is at.
func (m *importer) beginStream(st journal.Stream, at, forgotten uint64) {
	st.Index = 0
	if st.Type != m.stream.Type {
		m.held = journal.Token{}
	}
	m.stream, m.began, m.at, m.forgotten, m.padded, m.forgetTo = st, true, at, forgotten, false, 0
}

// importAll imports all batches and checks the footer.
func (m *importer) importAll(ctx context.Context, in *reader, status *progress) (Footer, error) {
	for {
		status.report("imported", m.footer.Counts)
		l, err := in.next()
		if err != nil {
			return Footer{}, err
		}

		if l.Footer != nil {
			if err := m.endStream(ctx); err != nil {
				return Footer{}, err
			}
			if err := m.flush(ctx); err != nil {
				return Footer{}, err
			}
			m.footer.SHA256 = l.Footer.SHA256
			if m.footer != *l.Footer {
				return Footer{}, in.malformedError("the footer counts %+v, there were %+v", *l.Footer, m.footer)
			}
			return m.footer, nil
		}

		if err := m.importBatch(ctx, in, l.Batch); err != nil {
			return Footer{}, err
		}
	}
}

func (m *importer) importBatch(ctx context.Context, in *reader, b *batch) error {
	st := b.stream()
	if !m.began || st != m.stream {
		if err := m.endStream(ctx); err != nil {
			return err
		}
		m.beginStream(st, 0, b.Forgotten)
		m.footer.Streams++
	} else if b.Forgotten != 0 {
		return in.malformedError("stream %.200s/%.600s: only its first batch may specify forgotten events", b.Type, b.ID)
	}

	switch {
	case b.After < m.at, b.After > max(m.at, m.forgotten), len(b.Events) > 0 && b.After < m.forgotten:
		return in.malformedError("stream %.200s/%.600s: a batch after event %d follows event %d", b.Type, b.ID, b.After, m.at)
	case (len(b.Events) > 0 || b.Command != nil) && b.Time.IsZero():
		return in.malformedError("stream %.200s/%.600s: the batch after event %d has no time", b.Type, b.ID, b.After)
	case b.Command != nil && len(b.Command.Hash) != 16:
		return in.malformedError("stream %.200s/%.600s: the hash of command %.300q has %d bytes, not 16",
			b.Type, b.ID, b.Command.ID, len(b.Command.Hash))
	}
	m.footer.Batches++
	return m.writeContents(ctx, b)
}

// writePlaceholders writes placeholders up to a forgotten event. Each append forgets the placeholders of the
// previous one.
func (m *importer) writePlaceholders(ctx context.Context, to uint64) error {
	for m.at < to {
		n := min(to-m.at, journal.MaxEvents)
		a := journal.Append{Time: time.Unix(0, 0)}
		for range n {
			a.Events = append(a.Events, journal.Event{Type: placeholder, Version: 1})
		}
		if err := m.queueAppend(ctx, a); err != nil {
			return err
		}
		m.padded = true
	}
	return nil
}

// writeContents writes a batch, with as few appends as the store allows.
func (m *importer) writeContents(ctx context.Context, b *batch) error {
	if err := m.writePlaceholders(ctx, b.After); err != nil {
		return err
	}

	a := journal.Append{Time: b.Time}
	size := 0
	for _, e := range b.Events {
		if len(a.Events) > 0 && size+len(e.Payload)+len(e.Type)+64 > m.limit/2 {
			if err := m.queueAppend(ctx, a); err != nil {
				return err
			}
			a, size = journal.Append{Time: b.Time}, 0
		}
		a.Events = append(a.Events, carry.Stamp(m.stream, journal.Event{Type: e.Type, Version: e.Version, Payload: e.Payload}, m.generation))
		size += len(e.Payload) + len(e.Type) + 64
	}
	m.footer.Events += uint64(len(b.Events))

	if c := b.Command; c != nil {
		m.footer.Commands++
		if len(a.Events) > 0 && size+len(c.Reply) > m.limit/2 {
			if err := m.queueAppend(ctx, a); err != nil {
				return err
			}
			a = journal.Append{Time: b.Time}
		}
		a.Command = &journal.Command{ID: c.ID, Hash: [16]byte(c.Hash), Reply: c.Reply, Time: b.Time}
	}

	if len(a.Events) > 0 || a.Command != nil {
		if err := m.queueAppend(ctx, a); err != nil {
			return err
		}
	}

	if p := b.Snapshot; p != nil {
		m.footer.Snapshots++
		return m.queueAppend(ctx, journal.Append{ForgetTo: m.forgetTo, Snapshot: &journal.Snapshot{Seq: p.Seq, Payload: p.Payload}})
	}
	return nil
}

// endStream forgets the remaining placeholders.
func (m *importer) endStream(ctx context.Context) error {
	if !m.began {
		return nil
	}
	if err := m.writePlaceholders(ctx, m.forgotten); err != nil {
		return err
	}
	if !m.padded {
		return nil
	}
	return m.queueAppend(ctx, journal.Append{})
}

// queueAppend queues an append at the end of the stream.
func (m *importer) queueAppend(ctx context.Context, a journal.Append) (err error) {
	if !m.held.Granted() {
		if m.held, err = m.token(ctx, m.stream); err != nil {
			return err
		}
	}
	a.Stream, a.Token, a.Expected = m.stream, m.held, m.at
	a.Forget, m.padded = m.padded || a.ForgetTo > 0, false
	m.at += uint64(len(a.Events))
	m.pending = append(m.pending, a)
	m.size += a.Size()
	if len(m.pending) >= group || m.size >= groupBytes {
		return m.flush(ctx)
	}
	return nil
}

// flush writes the pending appends.
func (m *importer) flush(ctx context.Context) error {
	if err := m.remove(ctx, m.removals); err != nil {
		return err
	}
	m.removals = nil
	if len(m.pending) == 0 {
		return nil
	}
	for i, r := range m.s.Append(ctx, m.pending) {
		if r.Err != nil {
			return fmt.Errorf("archive: stream %s/%s after event %d: %w", m.pending[i].Stream.Type, m.pending[i].Stream.ID, m.pending[i].Expected, r.Err)
		}
	}
	m.pending, m.size = nil, 0 // not reused, because the PostgreSQL store may still be reading it
	return nil
}
