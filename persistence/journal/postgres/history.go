package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// history checks that all connections lead to the history with which the store has started. A standby that
// took over, a copy of the disk and pg_upgrade have the same history. A server that was filled row by row, by
// pg_dump or logical replication, has new transaction numbers, and tails would skip new events there. On a
// server that lacks acknowledged events, streams would fork.
type history struct {
	sql statements
	// knownLoss is the last loss before Open. It does not change afterwards.
	knownLoss mark.Loss
	// claims detects tables that were restored on the same server.
	claims *claimWatch
	// timeline is the one that storeTimeline has last stored. It is nil unless a node uses the store.
	timeline atomic.Pointer[timeline]
	// markedFormer is set once markFormerPrimary has succeeded.
	markedFormer atomic.Bool

	mu sync.Mutex
	// server is the start time of the last server that was checked, "" before Open has checked one.
	server string
	// ends has an event of each of the last groups that this store has reported. One of these groups is the
	// last that was written, because each other writer can have reported at most one earlier group after it.
	ends  [writers]end
	count int // of all groups
}

// end is the last event of a stream.
type end struct {
	stream journal.Stream
	seq    uint64
	time   int64 // in Unix nanoseconds
}

// record stores an event of a group that was written.
func (h *history) record(e end) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ends[h.count%writers] = e
	h.count++
}

// reset discards the recorded events.
func (h *history) reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.ends[:])
}

const startedSQL = "SELECT pg_postmaster_start_time()::text"

// start checks the server that Open has found.
func (h *history) start(ctx context.Context, conn *pgx.Conn) error {
	var server string
	if err := conn.QueryRow(ctx, startedSQL).Scan(&server); err != nil {
		return openError(err)
	}
	if err := h.checkMoved(ctx, conn); err != nil {
		return err
	}
	loss, _, err := h.readLoss(ctx, conn)
	if err != nil {
		return openError(err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.server, h.knownLoss = server, loss
	return nil
}

// checkMoved returns ErrMoved if events have higher transaction numbers than the server.
func (h *history) checkMoved(ctx context.Context, conn *pgx.Conn) error {
	var moved bool
	if err := conn.QueryRow(ctx, h.sql.moved, journal.Slices).Scan(&moved); err != nil {
		return openError(err)
	}
	if moved {
		return fmt.Errorf("%w: they have events of transactions that this server has not reached: "+
			"see docs/how-to/stores.md#move-to-another-server for how to renumber them", ErrMoved)
	}
	return nil
}

// check verifies the server of a new connection. It costs two short queries, unless the server is another one
// or was restarted.
func (h *history) check(ctx context.Context, conn *pgx.Conn) error {
	h.mu.Lock()
	known, ends := h.server, h.ends
	h.mu.Unlock()
	if known == "" {
		return nil
	}
	if err := h.claims.check(); err != nil {
		return err
	}

	var server string
	if err := conn.QueryRow(ctx, startedSQL).Scan(&server); err != nil {
		return err
	}
	if server == known {
		return h.checkLoss(ctx, conn)
	}
	if err := h.checkMoved(ctx, conn); err != nil {
		return err
	}

	for _, e := range ends {
		if e.seq == 0 {
			continue
		}
		if err := h.checkEvent(ctx, conn, e); err != nil {
			return err
		}
	}

	h.mu.Lock()
	h.server = server
	h.mu.Unlock()
	return h.checkLoss(ctx, conn)
}

// checkEvent returns an error unless the server has an acknowledged event as it was written.
func (h *history) checkEvent(ctx context.Context, conn *pgx.Conn, e end) error {
	var native, replaced bool
	err := conn.QueryRow(ctx, h.sql.native, e.stream.Type, e.stream.ID, int64(e.seq), e.time).Scan(&native, &replaced)
	switch {
	case errors.Is(err, pgx.ErrNoRows) || replaced:
		if err := h.recordLoss(ctx, conn, e.time); err != nil {
			return fmt.Errorf("%w: recording that it lacks an acknowledged event: %w", ErrMoved, err)
		}
		return fmt.Errorf("%w: %w, including event %d of %s/%s: restart the node", ErrMoved, mark.ErrLoss, e.seq, e.stream.Type, e.stream.ID)
	case err != nil:
		return err
	case !native:
		return fmt.Errorf("%w, row by row, while the node ran: restart all nodes", ErrMoved)
	}
	return nil
}
