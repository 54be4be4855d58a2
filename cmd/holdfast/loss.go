package main

import (
	"fmt"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type acknowledgeLossCmd struct {
	Store string `arg:"" help:"sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
}

// Run implements the command.
func (c *acknowledgeLossCmd) Run(e *environment) error {
	return withStore(e, c.Store, false, func(s open.Store) error {
		loss, err := mark.Acknowledge(e.ctx, s)
		switch {
		case err != nil:
		case loss.Open():
			_, err = fmt.Fprintf(e.stdout, "acknowledged the loss of writes %s\n", loss.Period())
		default:
			_, err = fmt.Fprintln(e.stdout, "this store has no unacknowledged loss; nothing was changed")
		}
		return err
	})
}
