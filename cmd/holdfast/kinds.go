package main

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// eventKind counts the stored events of one type and version. A program that does not know this
// kind cannot load entities that have such events.
type eventKind struct {
	Event   string    `json:"event"`
	Version uint16    `json:"version"`
	Events  uint64    `json:"events"`
	First   time.Time `json:"first"`
	Latest  time.Time `json:"latest"`
}

type kindID struct {
	event   string
	version uint16
}

// kindsSeen are the kinds of events of an entity type.
type kindsSeen map[kindID]*eventKind

func (k kindsSeen) add(e journal.Recorded) {
	id := kindID{e.Type, e.Version}
	seen := k[id]
	if seen == nil {
		seen = &eventKind{Event: e.Type, Version: e.Version, First: e.Time.UTC()}
		k[id] = seen
	}
	seen.Events++
	if e.Time.Before(seen.First) {
		seen.First = e.Time.UTC()
	}
	if e.Time.After(seen.Latest) {
		seen.Latest = e.Time.UTC()
	}
}

func (k kindsSeen) sortedKinds() []eventKind {
	out := make([]eventKind, 0, len(k))
	for _, id := range slices.SortedFunc(maps.Keys(k), func(a, b kindID) int {
		return cmp.Or(cmp.Compare(a.event, b.event), cmp.Compare(a.version, b.version))
	}) {
		out = append(out, *k[id])
	}
	return out
}
