// Package record lists the kinds of streams that Holdfast keeps in a journal. Each kind declares whether it
// can contain user data, and how that data is erased or expires.
//
// Apart from the streams of entities, all kinds are private: their entity type is a reserved name, or the
// name of their owner with a reserved suffix. These names are part of the stored format. Declare a new kind
// here, so that tools and tests that search a journal know of it.
package record

import (
	"math"
	"regexp"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Suffixes that form the entity type of a private stream from the name of its owner.
const (
	RemindersSuffix  = "#reminders"
	RememberedSuffix = "#remembered"
	// PositionsSuffix is followed by the projection's version.
	PositionsSuffix  = OperationsSuffix + "-v"
	OperationsSuffix = "#projection"
	// HeldSuffix is followed by OperationsSuffix.
	HeldSuffix     = "#held"
	ReactionSuffix = "#reaction"
	ScheduleSuffix = "#schedule"
)

// RequestsType is the entity type of the request log.
const RequestsType = "holdfast#requests"

// Kind is a kind of stream.
type Kind int

// The kinds of streams. [Kind.Describe] returns their formats.
const (
	Entity Kind = iota
	Reminders
	Remembered
	Positions
	Operations
	Held
	Reaction
	Schedule
	Requests
	// Kinds is the number of kinds.
	Kinds
)

// Content classifies the most sensitive data that a kind of stream can contain.
type Content int

// The classes of content, in order of increasing sensitivity.
const (
	// Bookkeeping consists of times, numbers and names from the program's source code.
	Bookkeeping Content = iota + 1
	// EntityIDs are not erased, so programs must not use personal data as IDs.
	EntityIDs
	// UserData is any value or error text that the program has produced.
	UserData
)

// Description describes a kind of stream.
type Description struct {
	// Name identifies the kind in messages.
	Name    string
	Format  string
	Content Content
	// Removal explains how the content is erased or when it expires.
	Removal string
}

// Describe returns the description of k.
func (k Kind) Describe() Description {
	return [Kinds]Description{
		Entity: {
			"entity", "the events, snapshot and command records of one entity, workflow or person's keys",
			UserData, "Erase deletes the events, the snapshot and the recorded replies",
		},
		Reminders: {
			"reminder index", "one stream per shard, whose events and snapshot map entity IDs to due times",
			EntityIDs, "an entry is removed after the entity's last reminder",
		},
		Remembered: {
			"remembered entities", "one stream per shard, whose events and snapshot list the IDs of running entities",
			EntityIDs, "an entry is removed when the entity stops",
		},
		Positions: {
			"projection position", "one JSON value per slice, with its position, its finished and rejected events, and the error of an event that blocks it",
			UserData, "the error is replaced when the slice continues",
		},
		Operations: {
			"projection operation", "one JSON value with the active version, and per slice the last skipped event and the backlog of an import",
			EntityIDs, "each operation replaces the previous one, and each import the backlog",
		},
		Held: {
			"deactivated version", "one JSON value with the highest version that an operator has deactivated",
			Bookkeeping, "each operation replaces the previous one",
		},
		Reaction: {
			"reaction", "JSON values with the time of the first deployment, the releases, the reruns and the renewed entities",
			EntityIDs, "the time is kept permanently, and the lists have a limited length",
		},
		Schedule: {
			"schedule progress", "one JSON value with the last and the current run, and the error of the current one",
			UserData, "the error is removed when the run finishes or is skipped",
		},
		Requests: {
			"request log", "encrypted command records in streams without events; see package requestlog",
			UserData, "a response becomes unreadable when one of its sources is erased; all records expire with the store's command records",
		},
	}[k]
}

var positionsType = regexp.MustCompile(`(?s)^(.+)` + PositionsSuffix + `\d+$`)

// Of returns the kind of the streams with an entity type. owner is the name of the entity type, projection
// or schedule that the streams belong to, or "" if they belong to the cluster.
func Of(entityType string) (kind Kind, owner string) {
	if !strings.Contains(entityType, "#") { // tools call Of for every stream
		return Entity, entityType
	}
	if entityType == RequestsType {
		return Requests, ""
	}
	if m := positionsType.FindStringSubmatch(entityType); m != nil {
		return Positions, m[1]
	}

	for _, k := range []struct {
		kind   Kind
		suffix string
	}{
		{Reminders, RemindersSuffix},
		{Remembered, RememberedSuffix},
		{Held, HeldSuffix + OperationsSuffix},
		{Operations, OperationsSuffix},
		{Reaction, ReactionSuffix},
		{Schedule, ScheduleSuffix},
	} {
		if owner, ok := strings.CutSuffix(entityType, k.suffix); ok && owner != "" {
			return k.kind, owner
		}
	}
	return Entity, entityType
}

// ForReading returns the stream that a reader other than the entity must use. A store may treat a read in a
// shard that it has claimed as the activation of the entity, and write a claim. The result is in a shard that
// is never claimed.
func ForReading(entityType, id string) journal.Stream {
	return journal.Stream{Shard: journal.Shard{Type: entityType, Index: math.MaxInt32}, ID: id}
}
