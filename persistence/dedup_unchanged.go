package persistence

import (
	"context"
	"reflect"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// An Update always stores a new revision, even if the state is the same. A conditional ID must not be recorded
// in that case, because its sender may be polling. The first such outcome is recorded under once.UnchangedID.

// priorState returns a copy of a durable state before a command with a conditional ID, which may modify the state
// in place. It returns nil for other types and IDs.
func (e *entity) priorState(commandID string) any {
	if !e.typ.replaces || !once.Conditional(commandID) {
		return nil
	}
	_, copies, err := e.typ.events.encode(e.typ.codec, e.typ.list([]any{e.state}), nil)
	if err != nil { // the next state can be stored, so it is a different one
		return nil
	}
	return copies[0]
}

// keepsState reports whether a change stores the result of priorState again.
func (c *change) keepsState(prior any) bool {
	return prior != nil && len(c.encoded) > 0 && reflect.DeepEqual(prior, c.next.State)
}

// unchangedID returns the ID under which to record a command that has stored the same state, or "" if an earlier
// attempt has been recorded.
func (e *entity) unchangedID(ctx context.Context, recorder journal.Stream, commandID string) (string, error) {
	id := once.UnchangedID(commandID)
	if e.openBatch.has(id) {
		return "", nil
	}
	_, found, err := e.typ.store.Command(e.typ.appendTimeout.Detached(ctx), recorder, id)
	switch {
	case err != nil:
		return "", sharding.Errorf(sharding.Unavailable, "checking for an earlier run: %w", err)
	case found:
		return "", nil
	}
	return id, nil
}
