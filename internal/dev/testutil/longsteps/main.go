// Longsteps selects and describes CI steps according to .ci/long-steps.yaml. Run it from the module's root.
//
//	longsteps all              prints every step
//	longsteps release          prints the steps of the release check
//	longsteps on 2026-12-26    prints the steps that are scheduled for that day of the week
//	longsteps affected BASE    prints the steps that the changes since a commit need, except the weekly ones
//	longsteps budget STEP      prints the processor time that a step may take, in seconds
//
// Lists have one step per line, followed by a description. Changes include uncommitted and untracked files, but not Go
// files in which only comments differ.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

func main() {
	if err := run(context.Background(), ".", os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "longsteps:", err)
		os.Exit(1)
	}
}

// run executes the command in args for the checkout at root.
func run(ctx context.Context, root string, args []string, out io.Writer) error {
	t, err := loadTable(os.DirFS(root))
	if err != nil {
		return err
	}

	var steps []step
	switch {
	case len(args) == 1 && args[0] == "all":
		steps = t.Steps
	case len(args) == 1 && args[0] == "release":
		steps = slices.DeleteFunc(t.Steps, func(s step) bool { return !s.Release })
	case len(args) == 2 && args[0] == "on":
		date, err := time.Parse(time.DateOnly, args[1])
		if err != nil {
			return fmt.Errorf("the date must have the form 2026-12-26; got %q", args[1])
		}
		steps = t.stepsOn(date.Weekday())
	case len(args) == 2 && args[0] == "affected":
		files, err := changedFiles(ctx, root, args[1])
		if err != nil {
			return err
		}
		if steps, err = t.affectedSteps(os.DirFS(root), files); err != nil {
			return err
		}
	case len(args) == 2 && args[0] == "budget":
		s, err := t.find(args[1])
		if err == nil {
			_, err = fmt.Fprintln(out, int(s.Budget.Seconds()))
		}
		return err
	default:
		return errors.New("usage: longsteps all | release | on DATE | affected BASE | budget STEP")
	}

	for _, s := range steps {
		if _, err := fmt.Fprintf(out, "%-14s %s\n", s.Name, s.Covers); err != nil {
			return err
		}
	}
	return nil
}
