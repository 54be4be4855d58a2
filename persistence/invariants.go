package persistence

import (
	"bytes"

	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/sharding"
)

// The functions in this file run only in this module's tests; see package invariant. Unlike those in verify.go,
// they look for bugs in the library, not in the user's code.

// checkBeforeCall checks that the previous calls have left the entity in a valid state.
func (e *entity) checkBeforeCall(c *sharding.Call) {
	if e.openBatch != nil && !c.InBatch {
		invariant.Violated("%v runs method %q on a state that its batch has not stored", e.name(), c.Method.Name)
	}
	if e.consistent && e.snapSeq > e.seq {
		invariant.Violated("%v has a snapshot at event %d, but only %d events", e.name(), e.snapSeq, e.seq)
	}
}

// checkBatch checks that the appends of the open batch have no gaps and lead to the entity's state.
func (e *entity) checkBatch() {
	seq := e.openBatch.appends[0].Expected
	for i, a := range e.openBatch.appends {
		if a.Stream != e.stream() || a.Expected != seq {
			invariant.Violated("append %d in a batch of %v follows event %d of %v, want event %d", i, e.name(), a.Expected, a.Stream, seq)
		}
		seq += uint64(len(a.Events))
	}
	if seq != e.seq {
		invariant.Violated("a batch of %v ends at event %d, but the entity is at event %d", e.name(), seq, e.seq)
	}
}

// encodeForCheck returns the encoded state, or nil if it cannot be compared. It avoids custom codecs, because tests
// use them to count calls and to inject failures.
func (e *entity) encodeForCheck() []byte {
	if e.typ.codec.custom != nil {
		return nil
	}
	encoded, err := e.typ.codec.encodeUnchecked(e.state)
	if err != nil {
		return nil
	}
	return encoded
}

// checkRolledBack checks that an entity which stays in memory after a rollback is as it was before the steps.
func (e *entity) checkRolledBack(staged *stagedSteps) {
	if was := &staged.before; e.seq != was.seq || e.snapSeq != was.snapSeq || e.due != was.due {
		invariant.Violated("%v is at event %d with snapshot %d and reminder %d after a rollback, want %d, %d and %d",
			e.name(), e.seq, e.snapSeq, e.due, was.seq, was.snapSeq, was.due)
	}
	encoded := e.encodeForCheck()
	if staged.lastCommand == "" || staged.encodedBefore == nil || bytes.Equal(encoded, staged.encodedBefore) {
		return
	}
	// Protobuf can encode equal maps differently.
	was, errWas := e.typ.decodeState(e.typ.codec, staged.encodedBefore)
	is, errIs := e.typ.decodeState(e.typ.codec, encoded)
	if d := valuediff.Compare(was, is); d != nil && errWas == nil && errIs == nil {
		invariant.Violated("a rollback has not restored the state of %v: %s", e.name(), d.Says("was", "is"))
	}
}
