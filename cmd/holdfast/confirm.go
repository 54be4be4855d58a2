package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type confirmCmd struct {
	Store   string   `arg:"" help:"The store: sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
	Changes []string `arg:"" help:"Confirmations from check-store or from an error, such as order/paid:Discount=-."`
}

// Run implements the command.
func (c *confirmCmd) Run(e *environment) error {
	changes, err := shape.ParseChanges(strings.Join(c.Changes, ","))
	if err != nil {
		return usagef("%v", err)
	}
	if len(changes) == 0 {
		return usagef("a confirmation is required, such as order/paid:Discount=-")
	}

	return withStore(e, c.Store, false, func(s open.Store) error {
		// Check all names first, so that a misspelled one changes nothing.
		for _, change := range changes {
			record, err := shapes.Read(e.ctx, s, change.Type)
			if err != nil && !errors.Is(err, shapes.ErrDamaged) {
				return err
			}
			if err == nil && len(record.Services) == 0 && record.StrictSince.IsZero() {
				return usagef("%s has no recorded fields of type %q; nothing was changed", open.Name(c.Store), change.Type)
			}

			known := slices.Concat(record.Readers, record.Confirmed.Lost(shapes.Reader))
			isUnknown := func(name string) bool { return !slices.Contains(known, name) }
			if err == nil && change.Value == shapes.Reader && slices.ContainsFunc(change.Lost, isUnknown) {
				return usagef("type %q waits for %q, and not for %q; nothing was changed", change.Type, record.Readers, change.Lost)
			}
		}

		for _, change := range changes {
			confirm := func(r *shapes.Record) bool { return r.Confirm(change.Type, []shape.Change{change}) }
			if err := shapes.Update(e.ctx, s, change.Type, confirm); err != nil {
				return err
			}
			if _, err := fmt.Fprintf(e.stdout, "confirmed %s\n", change); err != nil {
				return err
			}
		}
		return nil
	})
}
