package main

import (
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type stateCmd struct {
	At stateAtCmd `cmd:"" help:"Show an entity's events up to a time, and its snapshot unless that is newer."`
}

type stateAtCmd struct {
	Store string    `arg:"" help:"sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
	Type  string    `required:"" help:"Entity type."`
	ID    string    `name:"id" required:"" help:"Entity."`
	Time  time.Time `required:"" help:"The time, such as 2026-11-22T13:00:00Z."`
	After uint64    `default:"0" help:"Show the events after this one."`
	Limit int       `default:"1000" help:"Maximum number of events to show."`
	JSON  bool      `name:"json" help:"Print JSON."`
}

// Run implements the command.
func (c *stateAtCmd) Run(e *environment) error {
	if c.Limit < 1 {
		return usagef("--limit is %d: it must be positive", c.Limit)
	}
	return withReadOnlyStore(e, c.Store, func(s open.Store) error {
		return showHistory(e, s, historyQuery{typ: c.Type, id: c.ID, after: c.After, limit: c.Limit, until: c.Time}, c.JSON)
	})
}
