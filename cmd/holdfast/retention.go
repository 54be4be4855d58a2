package main

import (
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/cli"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type retentionCmd struct {
	Store  string `arg:"" help:"The store: sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
	Period string `arg:"" optional:"" help:"New period, such as 36h or 30d. A shorter one lets the nodes delete older command IDs."`
}

// Run implements the command.
func (c *retentionCmd) Run(e *environment) error {
	if c.Period == "" {
		return withReadOnlyStore(e, c.Store, func(s open.Store) error { return showRetention(e, s) })
	}
	period, err := cli.ParseDuration(c.Period)
	if err != nil || period <= 0 || period >= mark.ToolRetention {
		return usagef("the period must be a positive duration below 100 years, such as 36h or 30d; got %q", c.Period)
	}
	return withStore(e, c.Store, false, func(s open.Store) error { return setRetention(e, s, period) })
}

func showRetention(e *environment, s open.Store) error {
	period, err := mark.Retention(e.ctx, s, 0)
	switch {
	case err != nil:
	case period == 0:
		_, err = fmt.Fprintln(e.stdout, "no period is recorded; the first node that starts records its own")
	default:
		_, err = fmt.Fprintf(e.stdout, "command IDs are kept for %v\n", period)
	}
	return err
}

func setRetention(e *environment, s open.Store, period time.Duration) error {
	for swapped := false; !swapped; {
		row, err := s.ReadClaim(e.ctx, mark.RetentionRow)
		if err != nil {
			return err
		}
		if _, swapped, err = s.SwapClaim(e.ctx, mark.RetentionRow, row.Version, journal.Claim{Owner: period.String()}); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(e.stdout, "command IDs are kept for %v, until a process with a longer period opens the store\n", period)
	return err
}
