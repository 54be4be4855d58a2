package main

import (
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type journalMoveCmd struct {
	From  string `arg:"" help:"Source: sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
	To    string `arg:"" help:"Destination, which must be empty or hold this unfinished move. A SQLite file is created if needed."`
	Live  bool   `help:"Copy while the cluster runs, and leave the move unfinished. Can be repeated."`
	Force bool   `help:"Proceed even if a store lists voters. Use only if they are gone."`
}

// Run implements the command.
func (c *journalMoveCmd) Run(e *environment) error {
	return withStore(e, c.From, false, func(from open.Store) error {
		return withStore(e, c.To, true, func(to open.Store) error {
			if err := noteViews(e, c.From, from); err != nil {
				return err
			}
			r, err := archive.Move(e.ctx, from, to, archive.MoveOptions{
				Options: archive.Options{Force: c.Force, Owner: "holdfast journal move", Progress: e.stderr},
				Live:    c.Live, Target: open.Name(c.To),
			})
			switch {
			case err != nil:
			case c.Live:
				_, err = fmt.Fprintf(e.stdout, "the target has %v\nstreams that this run has updated: %d\nto finish, stop all nodes and run this command without --live\n", r.Counts, r.Changed)
			case c.Force: // as after a failover, when the current journal is a third store
				_, err = fmt.Fprintf(e.stdout, "moved %v\nthe source is marked as moved, so no node can use it; its data is in %s\n", r.Counts, open.Name(c.To))
			default:
				_, err = fmt.Fprintf(e.stdout, "moved %v\nthe source is marked as moved: start the nodes with %s\n", r.Counts, open.Name(c.To))
			}
			return err
		})
	})
}

type unmoveCmd struct {
	Store string `arg:"" help:"Source of the move: sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
}

// Run implements the command.
func (c *unmoveCmd) Run(e *environment) error {
	return withStore(e, c.Store, false, func(s open.Store) error {
		moved, err := archive.Unmove(e.ctx, s)
		if moved && err == nil { // like a backup, the source may list work that nodes have done since
			err = archive.HoldNew(e.ctx, s)
		}

		switch {
		case err != nil:
		case moved:
			_, err = fmt.Fprintln(e.stdout, "nodes can start on this store again; it lacks any data that they have written to the target\n"+
				"its work is held, because they may have done some of it: check that, and run 'holdfast journal resume'")
		default:
			_, err = fmt.Fprintln(e.stdout, "this store is not marked as moved; nothing was changed")
		}
		return err
	})
}
