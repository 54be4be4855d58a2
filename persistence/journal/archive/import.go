package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// group and groupBytes limit one call of Append.
const (
	group      = 256
	groupBytes = 4 << 20
)

// placeholder is the type of events that are written in place of forgotten ones, and then forgotten.
const placeholder = "forgotten"

// Import reads an archive from r and writes its contents to an empty store.
//
// Import checks the store before writing anything, and returns [ErrNotEmpty],
// [ErrUnfinished] or [ErrAlive] if the store is unsuitable. If Import fails after that,
// with [ErrMalformed] or an error from the store, the store holds a partial import. Empty
// the store before trying again.
func Import(ctx context.Context, r io.Reader, s Store, o Options) (Footer, error) {
	in := newReader(r)
	h, err := in.header()
	if err != nil {
		return Footer{}, err
	}
	if err := empty(ctx, s); err != nil {
		return Footer{}, err
	}
	rows, err := Clusters(ctx, s)
	if err != nil {
		return Footer{}, err
	}
	if err := alive("target", rows); err != nil && !o.Force {
		return Footer{}, err
	}
	m := &importer{s: s, owner: cmp.Or(o.Owner, "import"), tokens: map[string]journal.Token{}}
	m.limit = journal.MaxEvent + journal.MaxSnapshot
	if b, ok := s.(journal.Bounded); ok {
		m.limit = b.MaxAppend()
	}
	m.clusters(h.Clusters, rows)
	if err := m.claim(ctx, []string{absentVoter}); err != nil {
		return Footer{}, err
	}
	f, err := m.read(ctx, in)
	if err != nil {
		return Footer{}, fmt.Errorf("%w (the target holds a part of the archive: empty it before the next import)", err)
	}
	if err := m.own(ctx, h.Clusters); err != nil {
		return Footer{}, err
	}
	if err := m.claim(ctx, nil); err != nil {
		return Footer{}, err
	}
	return f, nil
}

// own stores the owners of the entity types that the archive names.
func (m *importer) own(ctx context.Context, rows []Cluster) error {
	for _, row := range rows {
		typ, ok := journal.OwnedType(row.Name)
		if !ok {
			continue
		}
		if err := swap(ctx, m.s, row.Name, func(journal.Claim) journal.Claim {
			return journal.ParseOwnership(journal.Claim{Owner: row.Owner}).Claim()
		}); err != nil {
			return fmt.Errorf("%w (entity type %q)", err, typ)
		}
	}
	return nil
}

// empty returns an error if the store has a stream.
func empty(ctx context.Context, s Store) error {
	if err := unfinished(ctx, s); err != nil {
		return err
	}
	for st, err := range streams(ctx, s) {
		if err != nil {
			return err
		}
		return fmt.Errorf("%w: it has stream %s/%s: an archive is imported whole, into a store without streams", ErrNotEmpty, st.Type, st.ID)
	}
	return nil
}

type importer struct {
	s     Store
	owner string
	limit int // largest size of an append, in bytes
	// names has the clusters to claim, and generation is the one to claim.
	names      []string
	generation uint64
	tokens     map[string]journal.Token

	pending []journal.Append
	size    int

	// The state of the stream that is being written.
	stream    journal.Stream
	began     bool
	at        uint64 // last event that was written
	forgotten uint64
	padded    bool // it has placeholders that must be forgotten
	footer    Footer
}

// clusters sets the names, and a generation that is newer than all in the archive and the store.
func (m *importer) clusters(archived, present []Cluster) {
	m.names = []string{importRow}
	for _, list := range [][]Cluster{archived, present} {
		for _, c := range list {
			if strings.HasPrefix(c.Name, journal.Reserved) {
				continue
			}
			known := false
			for _, name := range m.names {
				known = known || name == c.Name
			}
			if !known {
				m.names = append(m.names, c.Name)
			}
			m.generation = max(m.generation, c.Generation+1)
		}
	}
}

// claim sets the voters of all rows.
func (m *importer) claim(ctx context.Context, voters []string) error {
	for i := range m.names {
		// Write the row of the import first, and clear it last.
		name := m.names[i]
		if voters == nil {
			name = m.names[len(m.names)-1-i]
		}
		row, err := m.s.ReadClaim(ctx, name)
		if err != nil {
			return fmt.Errorf("archive: claim of cluster %q: %w", name, err)
		}
		_, swapped, err := m.s.SwapClaim(ctx, name, row.Version, journal.Claim{Generation: m.generation, Owner: m.owner, Voters: voters})
		switch {
		case err != nil:
			return fmt.Errorf("archive: claim generation %d of cluster %q: %w", m.generation, name, err)
		case !swapped:
			return fmt.Errorf("%w: another program changed the row of %q in the target", ErrAlive, name)
		}
	}
	return nil
}

// read imports all batches and checks the footer.
func (m *importer) read(ctx context.Context, in *reader) (Footer, error) {
	for {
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
				return Footer{}, in.malformed("the footer counts %+v, there were %+v", *l.Footer, m.footer)
			}
			return m.footer, nil
		}
		if err := m.batch(ctx, in, l.Batch); err != nil {
			return Footer{}, err
		}
	}
}

func (m *importer) batch(ctx context.Context, in *reader, b *batch) error {
	st := b.stream()
	if !m.began || st != m.stream {
		if err := m.endStream(ctx); err != nil {
			return err
		}
		m.stream, m.began, m.at, m.forgotten, m.padded = st, true, 0, b.Forgotten, false
		m.footer.Streams++
	} else if b.Forgotten != 0 {
		return in.malformed("stream %s/%s: only its first batch may specify forgotten events", b.Type, b.ID)
	}
	switch {
	case b.After < m.at, b.After > max(m.at, m.forgotten), len(b.Events) > 0 && b.After < m.forgotten:
		return in.malformed("stream %s/%s: a batch after event %d follows event %d", b.Type, b.ID, b.After, m.at)
	case (len(b.Events) > 0 || b.Command != nil) && b.Time.IsZero():
		return in.malformed("stream %s/%s: the batch after event %d has no time", b.Type, b.ID, b.After)
	case b.Command != nil && len(b.Command.Hash) != 16:
		return in.malformed("stream %s/%s: the hash of command %q has %d bytes, not 16", b.Type, b.ID, b.Command.ID, len(b.Command.Hash))
	}
	m.footer.Batches++
	if err := m.pad(ctx, b.After); err != nil {
		return err
	}
	return m.contents(ctx, b)
}

// pad writes placeholders up to a forgotten event. Each append forgets the placeholders of the previous one.
func (m *importer) pad(ctx context.Context, to uint64) error {
	for m.at < to {
		n := min(to-m.at, journal.MaxEvents)
		a := journal.Append{Time: time.Unix(0, 0)}
		for range n {
			a.Events = append(a.Events, journal.Event{Type: placeholder, Version: 1})
		}
		if err := m.add(ctx, a); err != nil {
			return err
		}
		m.padded = true
	}
	return nil
}

// contents writes a batch, with as few appends as the store allows.
func (m *importer) contents(ctx context.Context, b *batch) error {
	a := journal.Append{Time: b.Time}
	size := 0
	for _, e := range b.Events {
		if len(a.Events) > 0 && size+len(e.Payload)+len(e.Type)+64 > m.limit/2 {
			if err := m.add(ctx, a); err != nil {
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
			if err := m.add(ctx, a); err != nil {
				return err
			}
			a = journal.Append{Time: b.Time}
		}
		a.Command = &journal.Command{ID: c.ID, Hash: [16]byte(c.Hash), Reply: c.Reply}
	}
	if len(a.Events) > 0 || a.Command != nil {
		if err := m.add(ctx, a); err != nil {
			return err
		}
	}
	if p := b.Snapshot; p != nil {
		m.footer.Snapshots++
		return m.add(ctx, journal.Append{Snapshot: &journal.Snapshot{Seq: p.Seq, Payload: p.Payload}})
	}
	return nil
}

// endStream forgets the remaining placeholders.
func (m *importer) endStream(ctx context.Context) error {
	if !m.began {
		return nil
	}
	if err := m.pad(ctx, m.forgotten); err != nil {
		return err
	}
	if !m.padded {
		return nil
	}
	return m.add(ctx, journal.Append{})
}

// add queues an append at the end of the stream.
func (m *importer) add(ctx context.Context, a journal.Append) error {
	if _, ok := m.tokens[m.stream.Type]; !ok {
		token, err := m.s.Claim(ctx, m.stream.Shard, m.generation, 1, m.owner)
		if fenced, ok := errors.AsType[*journal.FencedError](err); ok {
			return fmt.Errorf("%w: %w: its shards were claimed by a newer generation than its rows and the archive name", ErrNotEmpty, fenced)
		}
		if err != nil {
			return about(m.stream, err)
		}
		m.tokens[m.stream.Type] = token
	}
	a.Stream, a.Token, a.Expected = m.stream, m.tokens[m.stream.Type], m.at
	a.Forget, m.padded = m.padded, false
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
	if len(m.pending) == 0 {
		return nil
	}
	for i, r := range m.s.Append(ctx, m.pending) {
		if r.Err != nil {
			return fmt.Errorf("archive: stream %s/%s after event %d: %w", m.pending[i].Stream.Type, m.pending[i].Stream.ID, m.pending[i].Expected, r.Err)
		}
	}
	m.pending, m.size = nil, 0
	return nil
}
