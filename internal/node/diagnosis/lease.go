package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/problems"
)

// If the store rejects the renewals of the lease, all nodes lose their sessions when it expires. Only the leader sees
// the store's error. To the other nodes, the situation looks like a partition.

// storeRejection is the description of a problem of the kind StoreRefuses, and the time at which it was last seen.
type storeRejection struct {
	what string
	at   time.Time
}

// claimRejection returns the error with which the store has rejected the latest write of the claim, or nil. It ignores
// timeouts, because the deadline of such a write is short.
func (w *Watch) claimRejection() error {
	if w.cfg.ClaimError == nil {
		return nil
	}
	if err := w.cfg.ClaimError(); !isNoResponse(err) && !errors.Is(err, journal.ErrSlow) {
		return err
	}
	return nil
}

// recordRejection records a problem if it has the kind StoreRefuses.
func (w *Watch) recordRejection(p problems.Problem) {
	if p.Kind != problems.StoreRefuses {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.rejection = storeRejection{p.What, time.Now()}
}

// recentRejection returns the description of a recent rejection of writes, or "".
func (w *Watch) recentRejection() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.rejection.at) >= explains {
		return ""
	}
	return w.rejection.what
}

// isBlockedByStore reports whether the store has recently rejected the writes of this node, or of a member that it
// can reach. It is called while this node has no session.
func (w *Watch) isBlockedByStore(ctx context.Context) bool {
	if w.cfg.Journal == nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, lastWords)
	defer cancel()
	w.queryMembers(ctx, func(_ member.Member, a answer, _ time.Duration, _ error) {
		for _, p := range a.Problems {
			w.recordRejection(p)
		}
	})
	return w.recentRejection() != ""
}

// Explain adds the store's error to the error with which a node stops, if the node has lost its session while the
// store was rejecting writes. It returns any other error unchanged.
func (w *Watch) Explain(err error) error {
	if what := w.recentRejection(); what != "" && errors.Is(err, cluster.ErrLostQuorum) {
		return fmt.Errorf("%s; without the store, the cluster cannot renew its lease: %w", what, err)
	}
	return err
}
