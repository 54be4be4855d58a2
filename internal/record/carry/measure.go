package carry

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Positions collects the streams of a journal that contain the positions of projections.
type Positions map[projection]*[journal.Slices]part

type projection struct {
	name    string
	version int
}

// part is the latest of the streams with a slice's position. Its stream is zero if there is none.
type part struct {
	stream journal.Stream
	number int
}

// position has the fields of a stored position that determine its backlog. Package projection writes it.
type position struct {
	// Source is the entity type of the events. It is empty if they may be in another journal, or if the
	// position predates this field; see docs/internals/formats.md.
	Source          string
	Offset          journal.Offset
	Events, Skipped uint64
	Last            struct {
		Entity string
		Seq    uint64
	}

	// generation is the generation with which the position was written.
	generation uint64
}

// Add adds a stream if it contains a position.
func (p Positions) Add(st journal.Stream) {
	kind, name := record.Of(st.Type)
	if kind != record.Positions {
		return
	}
	version, _ := strconv.Atoi(strings.TrimPrefix(st.Type, name+record.PositionsSuffix))
	first, second, _ := strings.Cut(st.ID, "/")
	number, _ := strconv.Atoi(second)
	slice, err := strconv.Atoi(first)
	if err != nil || slice < 0 || slice >= journal.Slices {
		return
	}

	key := projection{name, version}
	if p[key] == nil {
		p[key] = new([journal.Slices]part)
	}
	if number >= p[key][slice].number {
		p[key][slice] = part{record.ForReading(st.Type, st.ID), number}
	}
}

// Measure calls f with the backlog of each slice, and the stream in which it belongs. It omits slices whose
// backlog cannot be determined exactly.
func (p Positions) Measure(ctx context.Context, store journal.Journal, f func(journal.Stream, Backlog) error) error {
	imported, err := store.ReadClaim(ctx, journal.ImportRow)
	if err != nil {
		return err
	}
	for _, key := range slices.SortedFunc(maps.Keys(p), func(a, b projection) int { return cmp.Or(cmp.Compare(a.name, b.name), a.version-b.version) }) {
		positions, source, err := readPositions(ctx, store, p[key])
		if err != nil {
			return fmt.Errorf("positions of %s/v%d: %w", key.name, key.version, err)
		}
		for slice, at := range positions {
			if at == nil || source == "" || at.Events+at.Skipped == 0 {
				continue
			}
			st := Stream(key.name, key.version, slice)
			b, err := at.backlog(ctx, store, journal.Slice{Type: cmp.Or(at.Source, source), Index: slice}, st, imported.Generation)
			if err == nil && b != nil {
				err = f(st, b)
			}
			if err != nil {
				return fmt.Errorf("backlog of %s/v%d slice %d: %w", key.name, key.version, slice, err)
			}
		}
	}
	return nil
}

// readPositions returns the positions of a projection, and its source if any of them has one.
func readPositions(ctx context.Context, store journal.Streams, parts *[journal.Slices]part) (all [journal.Slices]*position, source string, _ error) {
	for slice, p := range parts {
		if p.stream.ID == "" {
			continue
		}
		at := &position{}
		_, token, err := record.Latest(ctx, store, p.stream, at)
		if err != nil {
			return all, "", err
		}
		at.generation, all[slice], source = token.Generation, at, cmp.Or(source, at.Source)
	}
	return all, source, nil
}

// backlog returns the events after a position, or nil if they are unknown. If the store is itself a copy, imported
// is the generation of its import, and st may have the backlog at that time.
func (p *position) backlog(ctx context.Context, store journal.Journal, slice journal.Slice, st journal.Stream, imported uint64) (_ Backlog, err error) {
	_, from, sifting := ParseSifting(p.Offset)
	if p.generation <= imported { // the offset belongs to the previous store
		from, sifting = "", true
	}
	var earlier Backlog
	var known bool
	if sifting {
		earlier, err = Read(ctx, store, st, imported)
		known = earlier != nil
	} else {
		from, known, err = p.locate(ctx, store, slice)
	}
	if err != nil || !known {
		return nil, err
	}

	b := Backlog{}
	for more := true; more; {
		page, err := journal.Backlog(ctx, store, slice, from, 0)
		if err != nil {
			return nil, err
		}
		for i := range page.Events {
			if e := &page.Events[i]; b[e.ID] == 0 && (!sifting || e.Token.Generation > imported || earlier.Has(e)) {
				b[e.ID] = e.Seq
			}
		}
		from, more = page.Next, page.More
	}
	return b, nil
}

// locate returns the position's offset, corrected if the store was restored since the projection last ran.
func (p *position) locate(ctx context.Context, store journal.Journal, slice journal.Slice) (at journal.Offset, found bool, err error) {
	at, found = p.Offset, true
	if r, ok := journal.As[journal.Relocator](store); ok {
		at, found, err = r.Relocate(ctx, slice, p.Last.Entity, p.Last.Seq, at)
	}
	if r, ok := journal.As[journal.Rewinder](store); ok && found && err == nil && p.Last.Seq > 0 {
		at, err = r.Rewind(ctx, record.ForReading(slice.Type, p.Last.Entity), p.Last.Seq, at)
	}
	return at, found, err
}
