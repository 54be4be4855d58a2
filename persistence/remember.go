package persistence

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/internal/remembered"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// BindMemory connects an in-memory entity type to a journal, so that the journal can record
// which of its entities are active. Settings.Remember needs this record to restart the
// entities after their shard moves. A node calls BindMemory at startup.
//
// BindMemory returns e unchanged if the type does not set Remember. Event-sourced types are
// also returned unchanged, because they already record their active entities.
//
// Internal to Holdfast: it can change in any release.
func BindMemory(e sharding.Entity, store journal.Journal, o BindOptions) sharding.Entity {
	d := e.Definition()
	if store == nil || !d.Remember || d.Memory != nil {
		return e
	}
	c := *d
	c.Shards = cmp.Or(c.Shards, o.Shards)
	switch limit := journal.MaxName - len(record.RememberedSuffix); {
	case len(c.Name) > limit:
		c.Err = errors.Join(c.Err, fmt.Errorf("a type with Remember has a name of at most %d bytes", limit))
	case strings.HasSuffix(c.Name, record.RememberedSuffix):
		c.Err = errors.Join(c.Err, fmt.Errorf("names that end in %q are reserved: choose another", record.RememberedSuffix))
	}
	c.Memory = remembered.New(c.Name, c.WithDefaults().Shards, store, o.WithDefaults().Logger)
	bound, _ := e.(boundEntity)
	return boundEntity{def: &c, typ: bound.typ}
}
