package once

import "crypto/sha256"

// Clients that package api cannot identify share command IDs and invocations, because a client whose credentials have
// changed must not run a command twice. This file keeps one of them from receiving the results of another. A sender is
// a digest of a client's credentials, and is empty if there are none.

// The codes of the rejections for a repeated command that has a sender. They are not recorded.
const (
	// HasRun is returned by a durable entity, whose records have no room for the sender. The caller finds it in the note of
	// an alias, and sends the command again without a sender to get the outcome.
	HasRun = "holdfast.has-run"
	// OtherSender is returned by an in-memory entity if the command came from another sender.
	OtherSender = "holdfast.other-sender"
)

// WithSender returns the list with the sender of the call. It is an entry without an entity.
func (list Aliases) WithSender(sender string) Aliases { return list.With(Alias{Note: sender}) }

// Sender returns the sender of the call, and reports whether one was set.
func (list Aliases) Sender() (sender string, ok bool) {
	a, ok := list.Find("", "")
	return a.Note, ok
}

// senderOffset is the start of the bytes that Sign changes.
const senderOffset = sha256.Size - 8

// Sign adds the sender of a call to the hash of its request, for an in-memory entity. The sender thus moves with the
// entity, and a node that does not know senders rejects a repeat as another request.
func (list Aliases) Sign(hash [sha256.Size]byte) [sha256.Size]byte {
	if sender, _ := list.Sender(); sender != "" {
		sum := sha256.Sum256([]byte(sender))
		copy(hash[senderOffset:], sum[:])
	}
	return hash
}

// IsOtherSender reports whether a call has a sender, and two results of Sign differ only in that.
func (list Aliases) IsOtherSender(a, b [sha256.Size]byte) bool {
	_, ok := list.Sender()
	return ok && a != b && [senderOffset]byte(a[:]) == [senderOffset]byte(b[:])
}

// countForeign updates journal.foreign for an entry of an earlier run.
func (v *Invocation) countForeign(e entry) {
	switch {
	case e.Sender == v.cfg.Sender:
	case e.InDoubt || e.Kept != nil:
		v.foreign = withEntry(v.foreign, e.ID, v.foreign[e.ID]+1)
	case e.NotRun:
		v.foreign = withEntry(v.foreign, e.ID, v.foreign[e.ID]-1)
	}
}

// noteUse must be called when the run reaches a command or a Record.
func (v *Invocation) noteUse(id string) { v.borrowed = v.borrowed || v.foreign[id] > 0 }

// HasBorrowed reports whether the function may have received the outcome of a command, or the result of a Record, from
// the run of another sender.
func (v *Invocation) HasBorrowed() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.borrowed
}
