package journal

import (
	"context"
	"errors"
)

const (
	// Slices is the number of slices into which each entity type is divided (see [Slice]).
	// The number never changes, because projections store one offset per slice.
	Slices = 64
	// MaxOffset is the longest Offset in bytes.
	MaxOffset = 128
)

// Slice identifies one of the [Slices] groups into which the streams of an entity type are
// divided. Projections read events one slice at a time. A hash of the entity's ID
// determines the slice, so a stream never changes its slice, even if its shard changes.
type Slice struct {
	Type string
	// Index is 0 to Slices-1.
	Index int
}

// SliceOf returns the slice of an entity: the FNV-1a hash of its id, folded.
func SliceOf(entityType, id string) Slice {
	sum := uint64(14695981039346656037) // hash/fnv would allocate memory for each append
	for i := range len(id) {
		sum = (sum ^ uint64(id[i])) * 1099511628211
	}
	return Slice{Type: entityType, Index: int((sum ^ sum>>32) % Slices)}
}

// Slice returns the slice that the stream is in.
func (s Stream) Slice() Slice { return SliceOf(s.Type, s.ID) }

// Check returns an error if there is no such slice.
func (s Slice) Check() error {
	if s.Index < 0 || s.Index >= Slices {
		return &InvalidError{Field: "slice", Reason: "must be 0 to 63"}
	}
	return Shard{Type: s.Type}.Check()
}

// Offset is an opaque position in a [Slice]. The empty Offset is the start of the slice. A
// reader saves its offset together with its results, so that it can resume from there.
//
// An Offset is valid only for the slice and store that it came from. It is valid UTF-8
// without NUL bytes, so it can be stored as text.
type Offset string

// Tailed is an event with the id of its entity.
type Tailed struct {
	// ID of the entity.
	ID string
	Recorded
}

// TailPage is a part of a slice.
type TailPage struct {
	Events []Tailed
	// Next is the offset to pass to the next call of Tail. This offset may be past the last
	// event of the page, and may advance even if the page is empty.
	Next Offset
	// More reports whether further events may be available immediately. If it is false, the
	// page reaches the current end of the slice.
	More bool
}

// Rewinder is implemented by a store that reuses offsets after it is restored from an older
// backup. Suppose that a reader has saved offset 100, and the backup ends at 80. New events
// then get offsets from 81 on, and the reader would skip those up to 100. Rewind moves the
// reader's offset back.
type Rewinder interface {
	// Rewind returns the offset at which a reader should resume, in case the store has been
	// restored. The result lies between the last event that the reader handled and the
	// reader's saved offset. For example, if that event is at offset 70 and the saved
	// offset is 100, the reader resumes after an offset from 70 to 100.
	//
	// The argument "at" is the saved offset. The arguments "last" and "seq" are the stream
	// and sequence number of the last handled event. seq is 0 if the reader has handled no
	// event.
	Rewind(ctx context.Context, last Stream, seq uint64, at Offset) (Offset, error)
}

// Relocator is implemented by a store in which the offsets of events can change, although
// their order stays the same. For example, this happens in PostgreSQL when a dump is
// restored.
type Relocator interface {
	// Relocate converts a reader's saved offset, at, to the store's current numbering. id
	// and seq are the entity ID and sequence number of the last event that the reader
	// handled; seq is 0 if that event is unknown.
	//
	// found is false if Relocate cannot determine where to resume. This happens when the
	// saved offset has become invalid and the event is unknown or deleted.
	Relocate(ctx context.Context, s Slice, id string, seq uint64, at Offset) (now Offset, found bool, err error)
}

// Counter is implemented by a store that can count events much faster than it can read them.
type Counter interface {
	// CountAfter returns the total number of events after the given offsets, whose keys are slice indexes.
	CountAfter(ctx context.Context, entityType string, after map[int]Offset) (uint64, error)
}

// Tailer reads the events of many entities in an order that projections can follow.
type Tailer interface {
	// Tail returns up to limit events of a slice that follow an offset. A limit of 0 means
	// MaxPage, which is also the maximum. A page may be short or empty with More set.
	//
	// Tail returns only committed events, and returns each stream's events in order. A
	// reader that always continues from TailPage.Next receives every event exactly once,
	// because no event is ever inserted before an offset that Tail has returned. To ensure
	// this, Tail may hold back a committed event until older writes have finished.
	//
	// Tail returns an *InvalidError if the offset does not come from this store.
	Tail(ctx context.Context, s Slice, after Offset, limit int) (TailPage, error)
}

// Backlogger is implemented by a store whose tails may delay committed events.
type Backlogger interface {
	// Backlog is like [Tailer.Tail], but also returns the committed events that Tail is
	// still holding back. Use it only to count events. A reader that continued from
	// Backlog's offset could miss events, because unfinished writes may still insert events
	// before that offset.
	Backlog(ctx context.Context, s Slice, after Offset, limit int) (TailPage, error)
}

// Backlog calls [Backlogger.Backlog] if store, or a store that it wraps, implements
// [Backlogger]. Otherwise it calls store.Tail.
func Backlog(ctx context.Context, store Journal, s Slice, after Offset, limit int) (TailPage, error) {
	if b, ok := As[Backlogger](store); ok {
		return b.Backlog(ctx, s, after, limit)
	}
	return store.Tail(ctx, s, after, limit)
}

// SlicesTailer is implemented by a store that can read many slices of a type at little more cost than one.
type SlicesTailer interface {
	// TailSlices reads multiple slices of an entity type, as if by calling [Tailer.Tail]
	// for each. The argument "after" holds the offset for each slice to read, keyed by
	// slice index. The result has the same keys. limit applies to the total number of
	// events in all pages.
	TailSlices(ctx context.Context, entityType string, after map[int]Offset, limit int) (map[int]TailPage, error)
}

// TailSlices calls [SlicesTailer.TailSlices] if store, or a store that it wraps, implements
// [SlicesTailer]. Otherwise TailSlices returns errors.ErrUnsupported. You can pass an empty
// map of offsets to check for support.
func TailSlices(ctx context.Context, store any, entityType string, after map[int]Offset, limit int) (map[int]TailPage, error) {
	s, ok := As[SlicesTailer](store)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return s.TailSlices(ctx, entityType, after, limit)
}
