// Package carry carries the progress of projections through a copy of their journal.
//
// A projection's position is an offset in a slice. A copy has other offsets, and its events are in another order.
// An export therefore converts each position that is stored in the journal into a [Backlog], which does not
// depend on either, and adds it to the archive as a stream:
//
//	source: position ──Measure──> archive: Events ──Stamp──> target: Read ──> projection
//
// The first event of the stream has the generation of the import. A program that does not know these streams
// copies them unchanged, and the generation then shows that they are out of date.
package carry

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	idSuffix                  = "/backlog"
	importEvent, backlogEvent = "import", "backlog"
	// chunk is the number of entities in one event. It keeps an event well below the limits of all stores.
	chunk = 100
)

// Import is the part of the Owner of journal.ImportRow that projections read.
type Import struct {
	// EventGeneration is the generation of the imported events, if it is older than the row's. That happens if
	// the source's cluster has formed again during a move.
	EventGeneration uint64 `json:"eventGeneration,omitempty"`
}

// EventGeneration returns the generation of the imported events, given the store's journal.ImportRow.
func EventGeneration(row journal.Claim) uint64 {
	var i Import
	if json.Unmarshal([]byte(row.Owner), &i) != nil || i.EventGeneration == 0 {
		return row.Generation
	}
	return i.EventGeneration
}

// Backlog maps each entity of a slice that has unhandled events to the number of the first such event.
type Backlog map[string]uint64

// Has reports whether an event is unhandled.
func (b Backlog) Has(e *journal.Tailed) bool {
	first, ok := b[e.ID]
	return ok && e.Seq >= first
}

// entry is an element of a stored Backlog. The ID is not a string, because JSON would replace invalid UTF-8.
type entry struct {
	ID  []byte `json:"id"`
	Seq uint64 `json:"seq"`
}

// Events returns the contents of the backlog's stream in an archive.
func (b Backlog) Events() []journal.Event {
	events := []journal.Event{{Type: importEvent, Version: 1, Payload: []byte("0")}}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(b)), chunk) {
		entries := make([]entry, len(ids))
		for i, id := range ids {
			entries[i] = entry{[]byte(id), b[id]}
		}
		payload, _ := json.Marshal(entries) // cannot fail
		events = append(events, journal.Event{Type: backlogEvent, Version: 1, Payload: payload})
	}
	return events
}

// Stream returns the stream with the backlog of one slice of a projection.
func Stream(name string, version, slice int) journal.Stream {
	return record.ForReading(name+record.OperationsSuffix, fmt.Sprintf("v%d/%d%s", version, slice, idSuffix))
}

// Is reports whether a stream contains a backlog.
func Is(st journal.Stream) bool {
	if !strings.HasSuffix(st.ID, idSuffix) {
		return false
	}
	kind, _ := record.Of(st.Type)
	return kind == record.Operations
}

// Stamp returns an event of a stream as it must be stored by an import with the given generation.
func Stamp(st journal.Stream, e journal.Event, generation uint64) journal.Event {
	if e.Type == importEvent && Is(st) {
		e.Payload = strconv.AppendUint(nil, generation, 10)
	}
	return e
}

// Read returns the backlog that the import with the given generation has stored, or nil if there is none.
func Read(ctx context.Context, store journal.Streams, st journal.Stream, generation uint64) (Backlog, error) {
	var b Backlog
	for after, more := uint64(0), true; more; {
		page, err := store.Read(ctx, st, after, 0)
		if err != nil {
			return nil, err
		}
		for i := range page.Events {
			e := &page.Events[i]
			after = e.Seq
			if b == nil {
				if e.Type != importEvent || string(e.Payload) != strconv.FormatUint(generation, 10) {
					return nil, nil
				}
				b = Backlog{}
				continue
			}

			var entries []entry
			if err := json.Unmarshal(e.Payload, &entries); err != nil {
				return nil, fmt.Errorf("event %d of %s/%s: %w", e.Seq, st.Type, st.ID, err)
			}
			for _, entry := range entries {
				b[string(entry.ID)] = entry.Seq
			}
		}
		more = page.More && len(page.Events) > 0
	}
	return b, nil
}

// siftingPrefix starts the offset of a slice that is passing over imported events. The cutoff and the store's
// offset follow. See docs/internals/formats.md.
const siftingPrefix = "sifting:"

// SiftingOffset returns the offset of a slice that has passed the imported events up to at. Without a Backlog,
// events up to the time cutoff, in Unix nanoseconds, count as handled before the import.
func SiftingOffset(cutoff int64, at journal.Offset) journal.Offset {
	return journal.Offset(siftingPrefix+strconv.FormatInt(cutoff, 10)+":") + at
}

// ParseSifting is the inverse of SiftingOffset. For any other offset, it returns that offset and false.
func ParseSifting(o journal.Offset) (cutoff int64, at journal.Offset, ok bool) {
	rest, ok := strings.CutPrefix(string(o), siftingPrefix)
	number, rest, _ := strings.Cut(rest, ":")
	cutoff, err := strconv.ParseInt(number, 10, 64)
	if !ok || err != nil {
		return 0, o, false
	}
	return cutoff, journal.Offset(rest), true
}
