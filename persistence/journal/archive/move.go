package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// generationReserve separates the generation of the imported events from the source's next generations, which
	// are consecutive numbers while they are ahead of the clock.
	generationReserve = 100_000
)

// MoveOptions are the options of [Move].
type MoveOptions struct {
	Options
	// Live copies from a cluster that may be running, and leaves the move unfinished.
	Live bool
	// Target describes the new store in the error of a node that starts on the old one. It must not contain a password.
	Target string
}

// MoveResult is the result of [Move].
type MoveResult struct {
	// Counts describes the data in the target, including the data that earlier calls have copied.
	Counts
	// Changed is the number of streams that differed. It is set only with MoveOptions.Live.
	Changed uint64
}

// Move is like [Copy], but lets the cluster run during most of the work, and marks the source
// so that nodes refuse to start on it.
//
// Call Move with o.Live any number of times while the cluster runs. Each call copies the
// changes since the previous one. Then stop all nodes, and call Move without o.Live. That call
// marks the source, copies the remainder, and lets nodes start on the target. If any call
// fails, repeat it, or call [Unmove] to continue with the source.
//
// Move returns [ErrMoved] if the source has moved to another target. If the target is not a
// built-in store, Move returns [errors.ErrUnsupported] when it must delete data from it.
func Move(ctx context.Context, from, to journal.Journal, o MoveOptions) (MoveResult, error) {
	ctx = bulk.Patient(ctx)
	c, err := newCopier(ctx, from, to, o.Options, o.Live)
	if err != nil {
		return MoveResult{}, err
	}

	moved, version, err := mark.Read[mark.Move](ctx, from, mark.MoveRow)
	finished := moved.ID != "" && len(c.row.Voters) == 0
	if err == nil && (moved.ID != c.state.ID || o.Live) {
		err = moved.Err()
	}
	if err != nil {
		return MoveResult{}, fmt.Errorf("archive: %w", err)
	}

	if !finished {
		if err := c.closeTarget(ctx, true); err != nil {
			return MoveResult{}, err
		}
		if o.Live {
			t, err := c.runPass(ctx, "")
			return MoveResult{c.state.Counts, t.changed}, err
		}
		moved = mark.Move{ID: c.state.ID, To: o.Target, At: time.Now().UTC()}
		if err := replaceRow(ctx, from, mark.MoveRow, version, mark.Encode(moved)); err != nil {
			return MoveResult{}, err
		}
		if err := c.finishMove(ctx); err != nil {
			return MoveResult{}, fmt.Errorf("%w (the source is marked as moved: repeat the move, or undo the mark with 'holdfast journal unmove')", err)
		}
	}
	moved.Generation = c.row.Generation
	return MoveResult{Counts: c.state.Counts}, updateRow(ctx, from, mark.MoveRow, func(journal.Claim) journal.Claim { return mark.Encode(moved) })
}

// finishMove keeps clusters from forming on the source, and then finishes the copy.
func (c *copier) finishMove(ctx context.Context) error {
	for _, cluster := range c.clusters {
		row, err := c.from.ReadClaim(ctx, cluster.Name)
		switch {
		case err != nil:
			return fmt.Errorf("archive: claim of cluster %q: %w", cluster.Name, err)
		case row.Generation != cluster.Generation:
			return fmt.Errorf("%w: cluster %q has just started on the source", ErrAlive, cluster.Name)
		case slices.Contains(row.Voters, mark.MovedVoter):
			continue
		}
		row.Voters = []string{mark.MovedVoter}
		if err := replaceRow(ctx, c.from, cluster.Name, row.Version, row); err != nil {
			return err
		}
	}

	if err := setOwners(ctx, c.from, c.types, mark.OwnerSuffix); err != nil {
		return err
	}
	return c.finish(ctx)
}

// setOwners stores the owners of types, with a suffix after each cluster's name.
func setOwners(ctx context.Context, s journal.Journal, types []ownedType, suffix string) error {
	for _, typ := range types {
		if typ.Cluster == "" {
			continue
		}
		typ.Cluster += suffix
		if err := replaceRow(ctx, s, journal.TypeRow(typ.name), typ.Version, typ.Claim()); err != nil {
			return err
		}
	}
	return nil
}

// Unmove removes the mark that [Move] has left in its source, so that nodes can start on that
// store again. It reports whether there was a mark. Unmove does not change the target, and does
// not copy any data back. If it is interrupted, it is safe to call it again.
func Unmove(ctx context.Context, s journal.Journal) (wasMoved bool, err error) {
	moved, version, err := mark.Read[mark.Move](ctx, s, mark.MoveRow)
	if err != nil || moved.ID == "" || moved.Held {
		return false, err
	}
	clusters, types, err := readRows(ctx, s)
	if err != nil {
		return true, err
	}

	for _, cluster := range clusters {
		if !slices.Contains(cluster.Voters, mark.MovedVoter) {
			continue
		}
		if err := updateRow(ctx, s, cluster.Name, func(row journal.Claim) journal.Claim {
			// A view with its own database rejects generations that are older than the target's.
			row.Voters = nil
			if moved.Generation > 0 {
				row.Generation = max(row.Generation, moved.Generation+generationReserve)
			}
			return row
		}); err != nil {
			return true, err
		}
	}

	if err := setOwners(ctx, s, types, ""); err != nil {
		return true, err
	}
	return true, replaceRow(ctx, s, mark.MoveRow, version, mark.Encode(mark.Move{}))
}

// checkUsable returns ErrUnfinished, ErrMoved or mark.ErrHeld unless nodes can use a store normally.
func checkUsable(ctx context.Context, s journal.Journal) error {
	moved, _, err := mark.Read[mark.Move](ctx, s, mark.MoveRow)
	if err := cmp.Or(err, moved.Err()); err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	return checkImportFinished(ctx, s)
}
