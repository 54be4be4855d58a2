package journal

import (
	"errors"
	"fmt"
)

// Limits that apply to every store.
const (
	// MaxCommandID is the maximum length of a command ID in bytes.
	MaxCommandID = 256
	// MaxEvent is the largest event payload, and the largest recorded reply, in
	// bytes.
	MaxEvent = 1 << 20
	// MaxSnapshot is the largest snapshot payload in bytes.
	MaxSnapshot = 8 << 20
	// MaxEvents is the largest number of events in one Append.
	MaxEvents = 1000
	// MaxStreamID is the maximum length of an entity ID in bytes.
	MaxStreamID = 512
	// MaxName is the longest entity type or event type in bytes.
	MaxName = 128
	// MaxPage is the largest number of events in one Page.
	MaxPage = 1000
	// MaxPageBytes is the approximate size limit of a Page. A store stops adding events
	// once the page has passed the limit, so a page can exceed the limit by one event.
	MaxPageBytes = 4 << 20
)

// ErrUnavailable is returned if the store is unreachable or full. Nothing was written,
// and the caller may retry.
var ErrUnavailable = errors.New("journal: store unavailable")

// ErrRefused means that the store is reachable but denies access. The cause is a wrong
// password, a missing permission, or a read-only server or file. The returned error also
// matches [ErrUnavailable], and its text describes the remedy. A node that gets this error
// reports that it is not ready.
var ErrRefused = errors.New("journal: store refuses this process")

// ErrSlow means that the store is reachable but overloaded: it throttled the request, or
// canceled it at the store's own time limit. The returned error also matches
// [ErrUnavailable]. A node does not consider a slow store lost, so these errors do not
// count towards holdfast.Config.StoreLostAfter.
var ErrSlow = errors.New("journal: store is slow")

// ErrUnknown is returned if a write may or may not have succeeded. The caller must read
// the stream again before its next write.
var ErrUnknown = errors.New("journal: outcome of the write is unknown")

// ErrClosed is returned after the store has been closed. Nothing was written.
var ErrClosed = errors.New("journal: store is closed")

// ErrCorrupt means that the store contains an invalid row, for example after a disk
// failure or a manual change. It is always wrapped in a *[CorruptError]. Nothing was
// written. Retrying does not help; restore the stream from a backup.
var ErrCorrupt = errors.New("journal: stored row is damaged")

// CorruptError identifies a damaged row. Only its stream is affected. It wraps
// ErrCorrupt and the cause.
type CorruptError struct {
	Stream Stream
	// Seq is the number of the damaged or missing event. Seq is 0 if the damaged row is not
	// an event, or if the event's number is unknown.
	Seq uint64
	// What identifies the damaged row: "event", "snapshot", "command \"id\"" or "fence".
	What string
	// Err is the cause.
	Err error
}

// Error implements error.
func (e *CorruptError) Error() string {
	what := e.What
	if e.Seq > 0 {
		what = fmt.Sprintf("%s %d", what, e.Seq)
	}
	name := e.Stream.Type + "/" + e.Stream.ID
	if e.Stream.ID == "" { // a row of the whole shard
		name = fmt.Sprintf("shard %s/%d", e.Stream.Type, e.Stream.Index)
	}
	return fmt.Sprintf("journal: %s of %s is damaged: %v: restore it from a backup", what, name, e.Err)
}

// Unwrap returns ErrCorrupt and the cause.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }

// FencedError is returned if a newer claim of the shard has replaced the writer's [Token].
// The writer no longer owns the shard, and must stop the shard's entities.
type FencedError struct {
	Shard   Shard
	Held    Token
	Current Token
}

// Error implements error.
func (e *FencedError) Error() string {
	return fmt.Sprintf("journal: shard %s/%d is fenced: held generation %d epoch %d activation %d, current is %d/%d/%d",
		e.Shard.Type, e.Shard.Index, e.Held.Generation, e.Held.Epoch, e.Held.Activation,
		e.Current.Generation, e.Current.Epoch, e.Current.Activation)
}

// ConflictError is returned if the stream's last sequence number is not the expected
// one. The entity must be stopped and reloaded.
type ConflictError struct {
	Stream   Stream
	Expected uint64
	Actual   uint64
}

// Error implements error.
func (e *ConflictError) Error() string {
	return fmt.Sprintf("journal: stream %s/%s is at %d, not at %d", e.Stream.Type, e.Stream.ID, e.Actual, e.Expected)
}

// DuplicateError is returned if the command ID is already recorded. Nothing was
// written. Recorded contains the reply to return.
type DuplicateError struct {
	Stream   Stream
	Recorded Command
}

// Error implements error.
func (e *DuplicateError) Error() string {
	return fmt.Sprintf("journal: command %q of %s/%s is recorded at %d", e.Recorded.ID, e.Stream.Type, e.Stream.ID, e.Recorded.Seq)
}

// InvalidError is returned if an append or a claim is malformed. It indicates a bug, so
// retrying does not help. Nothing was written.
type InvalidError struct {
	Field, Reason string
}

// Error implements error.
func (e *InvalidError) Error() string {
	return fmt.Sprintf("journal: %s %s", e.Field, e.Reason)
}

// eventCount is the TooLargeError.What whose Size and Limit count events instead of bytes.
const eventCount = "number of events"

// TooLargeError is returned if an event, snapshot or ID exceeds its limit. Nothing was
// written.
type TooLargeError struct {
	What        string
	Size, Limit int
}

// Error implements error.
func (e *TooLargeError) Error() string {
	if e.What == eventCount {
		return fmt.Sprintf("journal: an append of %d events exceeds the limit of %d: split it", e.Size, e.Limit)
	}
	return fmt.Sprintf("journal: %s of %d bytes is over the limit of %d: split it or store a reference", e.What, e.Size, e.Limit)
}
