package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Every write of a claim row increases its version, and the leader of a cluster writes its row every few seconds. If
// a server returns a lower version than it did before, its tables were therefore restored, emptied or hidden. This
// file calls that a rewind, and treats it as a loss of commits, which stops all nodes.
//
// A healthy cluster must never stop, so the comparison is limited:
//
//   - Both versions come from the same start of the same server. A failover may lose renewals of the lease without
//     losing an event; history.check covers that case.
//   - The earlier read has finished before the later one starts.
//   - The row lists voters, and a node of its cluster has used this store since the earlier read. A program may
//     keep a store open, and restore or empty the tables while its nodes are stopped.

const (
	// sightSQL returns a claim row, or zeros, with the start time of the server. One statement reads both, because
	// a proxy may send the statements of a connection to different servers.
	sightSQL = `
SELECT coalesce(generation, 0), coalesce(owner, ''), voters, coalesce(version, 0),
	(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8
FROM (SELECT) one LEFT JOIN holdfast.claim ON cluster = $1`
	// clockMargin allows for differences between the clocks of the nodes.
	clockMargin = time.Second
	rewindGuide = "docs/how-to/restore-and-move-data.md#restore-under-running-nodes"
)

var errRewound = errors.New("the tables were restored, emptied or hidden by row-level security while this node ran")

// rewindError is the error of a store that has detected a rewind. Like any loss of commits, it matches [ErrMoved], whose
// text would be misleading here.
type rewindError struct{}

// Error implements error.
func (rewindError) Error() string { return errRewound.Error() + ": see " + rewindGuide }

// Unwrap returns the errors that callers test for.
func (rewindError) Unwrap() []error { return []error{ErrMoved, mark.ErrLoss} }

// A sighting is the result of one read of a claim row.
type sighting struct {
	version uint64
	running bool      // the row lists voters
	server  int64     // the server's start time, in Unix microseconds
	sent    time.Time // when the read started
}

// precedes reports whether s has an older version of a running cluster's row than other, on the same server.
func (s sighting) precedes(other sighting) bool {
	return other.running && s.server == other.server && s.version < other.version
}

// claimWatch stores the latest sighting of each cluster that has a running node on this store.
type claimWatch struct {
	// rewound is the last sighting before the first rewind, or nil. It is never cleared.
	rewound atomic.Pointer[sighting]

	mu       sync.Mutex
	clusters map[string]*watchedClaim
}

// watchedClaim is the state of one cluster in a claimWatch, whose lock guards it.
type watchedClaim struct {
	nodes  int
	latest sighting
}

// add watches the row of a cluster until stop is called.
func (w *claimWatch) add(cluster string) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clusters[cluster] == nil {
		w.clusters[cluster] = new(watchedClaim)
	}
	c := w.clusters[cluster]
	c.nodes++

	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		c.nodes--
		if c.nodes == 0 {
			delete(w.clusters, cluster)
		}
	}
}

// latest returns the latest sighting of a cluster's row, and reports whether the row is watched.
func (w *claimWatch) latest(cluster string) (sighting, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.clusters[cluster]; c != nil {
		return c.latest, true
	}
	return sighting{}, false
}

// record stores a sighting of a cluster's row, and reports whether it is the first that shows a rewind. earlier is the
// result of latest from before the read.
func (w *claimWatch) record(cluster string, earlier, now sighting) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	switch c := w.clusters[cluster]; {
	case c == nil: // the last node has stopped during the read
	case now.precedes(earlier):
		return w.rewound.CompareAndSwap(nil, &earlier)
	case !now.precedes(c.latest): // otherwise a concurrent read has overtaken this one
		c.latest = now
	}
	return false
}

// check returns a rewindError if any row has shown a rewind.
func (w *claimWatch) check() error {
	if w.rewound.Load() != nil {
		return rewindError{}
	}
	return nil
}

// readClaim reads a claim row. If the row is watched, it also detects and records a rewind.
func (s *Store) readClaim(ctx context.Context, conn *pgx.Conn, cluster string) (journal.Claim, error) {
	earlier, watched := s.history.claims.latest(cluster)
	if !watched {
		return scanClaim(conn.QueryRow(ctx, s.sql.readClaim, cluster))
	}

	now := sighting{sent: time.Now()}
	result := conn.QueryRow(ctx, s.sql.sight, cluster)
	row, err := scanClaim(rowFunc(func(dest ...any) error { return result.Scan(append(dest, &now.server)...) }))
	if err != nil {
		return journal.Claim{}, err
	}

	now.version, now.running = row.Version, len(row.Voters) > 0
	if s.history.claims.record(cluster, earlier, now) {
		s.cfg.Logger.ErrorContext(ctx, "journal tables were restored, emptied or hidden while the cluster was running",
			slog.Uint64("claim_version", now.version), slog.Uint64("earlier_claim_version", earlier.version),
			slog.String("remedy", "see "+rewindGuide))
		s.pool.Reset() // new connections for reads and appends are rejected
		s.committer.pool.Reset()
	}
	return row, s.history.recordRewind(ctx, conn)
}

// recordRewind records a detected rewind as a loss of commits. It does nothing if there is none, or if it is
// already recorded.
//
// The record can fail while a restore is still in progress. The error then does not wrap mark.ErrLoss, so that the
// node keeps trying instead of stopping without a record for its successors.
func (h *history) recordRewind(ctx context.Context, conn *pgx.Conn) error {
	last := h.claims.rewound.Load()
	if last == nil {
		return nil
	}

	// Events that the nodes have written since the rewind must not shorten the reported period.
	switch err := h.recordLoss(ctx, conn, last.sent.Add(-clockMargin).UnixNano()); {
	case err == nil, errors.Is(err, mark.ErrLoss): // another node may have been faster
		return nil
	case errorCode(err) == codeNoPrivilege: // row-level security also rejects the record
		return h.claims.check()
	default:
		return fmt.Errorf("%w: %w, and the loss is not recorded yet: %w", journal.ErrRefused, errRewound, err)
	}
}
