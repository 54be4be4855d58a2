package persistence

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// errAliasTaken reports that a command has not run because its alias exists; see once.Alias.
var errAliasTaken = sharding.Reject(once.AliasTaken)

// aliasRecord returns the record of the entity's alias in a call, or nil if it has none. hash is the command's.
func (e *entity) aliasRecord(aliases once.Aliases, hash [16]byte, rejected bool) *journal.Command {
	alias, ok := aliases.Find(e.typ.name, e.activation.ID)
	if !ok || (rejected && alias.Note == "") {
		return nil
	}
	return &journal.Command{ID: alias.ID, Hash: hash, Reply: alias.Record()}
}

// stepAlias returns the record of the entity's alias in a transaction, or nil. steps are the entity's own.
func (e *entity) stepAlias(t *transaction, steps []step) *journal.Command {
	if t.Aliases == "" {
		return nil
	}
	last := steps[len(steps)-1]
	return e.aliasRecord(t.Aliases, once.RequestHash(last.Method, last.Request), false)
}

// dropAliases removes the aliases from a transaction that is not recorded.
func (t *transaction) dropAliases() {
	for i := range t.Appends {
		t.Appends[i].Alias = nil
	}
}

// isAlias reports whether a record that has stopped a transaction has the ID of one of its aliases.
func (t *transaction) isAlias(record *journal.Command) bool {
	for _, s := range t.Steps {
		if alias, ok := t.Aliases.Find(s.Type, s.ID); ok && alias.ID == record.ID {
			return true
		}
	}
	return false
}

// hasAlias reports whether the journal has one of the aliases of a transaction.
func (e *entity) hasAlias(ctx context.Context, t *transaction) (bool, error) {
	for _, s := range t.Steps {
		alias, ok := t.Aliases.Find(s.Type, s.ID)
		if !ok {
			continue
		}
		stream := journal.Stream{Shard: journal.Shard{Type: s.Type}, ID: s.ID}
		if _, found, err := e.typ.store.Command(e.typ.appendTimeout.Detached(ctx), stream, alias.ID); found || err != nil {
			return found, err
		}
	}
	return false, nil
}
