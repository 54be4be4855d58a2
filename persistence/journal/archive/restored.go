package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Restored prepares a store for use after it has been restored from a backup, or after a
// standby that may lack commits has been promoted. Stop all nodes, and call [Hold]
// first, so that overdue work does not start with the nodes.
//
// A backup of a running cluster lists that cluster's voting nodes, and new nodes would wait
// for them. Restored clears these lists, and returns the clusters whose list it cleared. It
// also records the restore, which the nodes report as the problem commits-lost until an
// operator acknowledges it. It does nothing if the store is empty.
//
// If the store lists voters, Restored first watches it for a tenth of their lease, which is 6 s
// by default. It returns [ErrAlive] and changes nothing if a cluster is running on the store.
func Restored(ctx context.Context, s journal.Journal) ([]Cluster, error) {
	if err := checkRestorable(ctx, s); err != nil {
		return nil, err
	}
	clusters, err := Clusters(ctx, s)
	if err != nil {
		return nil, err
	}

	if len(clusters) == 0 {
		if err := checkEmpty(ctx, s); !errors.Is(err, ErrNotEmpty) {
			return nil, err
		}
	}

	if err := recordRestore(ctx, s); err != nil {
		return nil, err
	}
	var changed []Cluster
	for _, c := range clusters {
		if len(c.Voters) == 0 {
			continue
		}
		if err := updateRow(ctx, s, c.Name, func(row journal.Claim) journal.Claim {
			row.Voters = nil
			return row
		}); err != nil {
			return changed, err
		}
		changed = append(changed, c)
	}
	return changed, nil
}

// A leader writes its claim row at least twelve times per lease, and twice per session TTL. minWatch also covers
// the election of another leader.
const minWatch, maxWatch, watchEvery = 5 * time.Second, 30 * time.Second, 250 * time.Millisecond

// checkRestorable returns an error if a store has moved, is incomplete or is in use. A fresh copy of a live store
// has the same contents as the original, so only a change of a claim row shows that a cluster is running.
func checkRestorable(ctx context.Context, s journal.Journal) error {
	if err := checkUsable(ctx, s); err != nil && !errors.Is(err, mark.ErrHeld) {
		return err
	}
	clusters, err := Clusters(ctx, s)
	if err != nil {
		return err
	}

	for _, c := range clusters {
		if len(c.Voters) == 0 {
			continue
		}
		switch renewed, err := isRenewed(ctx, s, c.Name); {
		case err != nil:
			return fmt.Errorf("archive: claim of cluster %q: %w", c.Name, err)
		case renewed:
			return fmt.Errorf("%w: cluster %q is running on this store, so nothing was changed: use the URL of the restored copy, or stop all nodes", ErrAlive, c.Name)
		}
	}
	return nil
}

// isRenewed watches the claim row of a cluster, and reports whether it changes.
func isRenewed(ctx context.Context, s journal.Journal, cluster string) (bool, error) {
	first, err := s.ReadClaim(ctx, cluster)
	if err != nil {
		return false, err
	}
	row, _ := generation.Parse(generation.Claim{Owner: first.Owner}) // a malformed lease is 0
	for end := time.Now().Add(min(max(row.Lease/10, minWatch), maxWatch)); time.Now().Before(end); {
		if !wait.Sleep(ctx, watchEvery) {
			return false, ctx.Err()
		}
		if latest, err := s.ReadClaim(ctx, cluster); err != nil || latest.Version != first.Version {
			return err == nil, err
		}
	}
	return false, nil
}

// recordRestore records the loss of all writes after the newest event. It extends an unacknowledged loss.
func recordRestore(ctx context.Context, s journal.Journal) error {
	earlier, version, err := mark.Read[mark.Loss](ctx, s, mark.LossRow)
	loss := mark.Loss{ID: rand.Text(), To: time.Now().UTC(), Restored: true}
	if newest := bulk.Of(s).Newest; earlier.Open() {
		loss.From = earlier.From
	} else if err == nil && newest != nil {
		loss.From, err = newest(ctx)
	}
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	return replaceRow(ctx, s, mark.LossRow, version, mark.Encode(loss))
}

// Hold marks a restored store, so that an operator can inspect and repair its data before
// overdue work runs. Stop all nodes before calling it.
//
// Nodes that start on the store run entities, views and the management API, but no
// workflows, reminders, reactions, schedules or daemons. They keep the application port
// closed, and report the problem work-held. Nodes of a release without holds refuse to
// start. Call [Resume] to remove the mark. If Hold is interrupted, it is safe to call it again.
// Like [Restored], it returns [ErrAlive] if a cluster is running on the store.
func Hold(ctx context.Context, s journal.Journal) error {
	if err := checkRestorable(ctx, s); err != nil {
		return err
	}
	return markHeld(ctx, s)
}

// HoldNew is like [Hold] for a store that the caller has just created or unmoved, so it does not watch for
// a running cluster. It keeps the mark of a move or of an unfinished import, which stops nodes too.
//
// Internal to Holdfast: it can change in any release.
func HoldNew(ctx context.Context, s journal.Journal) error {
	switch err := checkUsable(ctx, s); {
	case err == nil:
		return markHeld(ctx, s)
	case errors.Is(err, mark.ErrHeld), errors.Is(err, ErrMoved), errors.Is(err, ErrUnfinished):
		return nil
	default:
		return err
	}
}

// markHeld writes the marks of a hold.
func markHeld(ctx context.Context, s journal.Journal) error {
	_, types, err := readRows(ctx, s)
	if err != nil {
		return err
	}
	if err := updateRow(ctx, s, mark.MoveRow, func(journal.Claim) journal.Claim { return mark.Encode(mark.NewHold()) }); err != nil {
		return err
	}
	return setOwners(ctx, s, types, mark.OwnerSuffix)
}

// Resume removes the mark of [Hold], and reports whether there was one. Running nodes keep
// their work held until they are restarted. If Resume is interrupted, it is safe to call it again.
func Resume(ctx context.Context, s journal.Journal) (wasHeld bool, err error) {
	moved, version, err := mark.Read[mark.Move](ctx, s, mark.MoveRow)
	if err != nil || !moved.Held {
		return false, cmp.Or(err, moved.Err())
	}
	_, types, err := readRows(ctx, s)
	if err == nil {
		err = setOwners(ctx, s, types, "")
	}
	if err != nil {
		return true, err
	}
	return true, replaceRow(ctx, s, mark.MoveRow, version, mark.Encode(mark.Move{}))
}
