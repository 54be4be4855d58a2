package storewatch

import (
	"context"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// claimWrite is the result of a write of the cluster's claim.
type claimWrite struct {
	old uint64 // the version that it was to replace
	err error
}

// claimRecorder is a journal that records the results of its writes of the claim in a Store.
type claimRecorder struct {
	journal.Journal

	store *Store
}

// Unwrap lets journal.As find the optional interfaces of the journal.
func (r claimRecorder) Unwrap() journal.Journal { return r.Journal }

// SwapClaim implements journal.Arbiter.
func (r claimRecorder) SwapClaim(ctx context.Context, cluster string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	row, swapped, err := r.Journal.SwapClaim(ctx, cluster, old, next)
	if swapped || err != nil {
		r.store.claimWrite.Store(&claimWrite{old, err})
	}
	return row, swapped, err
}

// Arbiter returns the journal through which the cluster must write its claim, so that ClaimError sees the results.
func (s *Store) Arbiter() journal.Arbiter { return claimRecorder{s.Journal, s} }

// ClaimError returns the error of this node's latest write of the claim, such as a renewal of the lease, until any
// node has written the claim. Run's check changes no row, so it succeeds on a store that is full or has no
// transaction IDs left.
func (s *Store) ClaimError() error {
	if w := s.claimWrite.Load(); w != nil {
		return w.err
	}
	return nil
}

// readOwnClaim reads the cluster's claim, and clears ClaimError if another node has written it since.
func (s *Store) readOwnClaim(ctx context.Context) (journal.Claim, error) {
	w := s.claimWrite.Load()
	row, err := s.ReadClaim(ctx, s.cfg.Cluster)
	if err == nil && w != nil && row.Version != w.old {
		s.claimWrite.CompareAndSwap(w, nil)
	}
	return row, err
}
