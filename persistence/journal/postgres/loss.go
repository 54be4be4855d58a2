package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// survivorSQL returns the time of the newest event before the time $2, or null.
	survivorSQL = `
SELECT max(e.ts)
FROM (SELECT DISTINCT type FROM holdfast.fence) t
CROSS JOIN generate_series(0, $1::int - 1) AS s(slice)
CROSS JOIN LATERAL (
	SELECT ts FROM holdfast.events WHERE type = t.type AND slice = s.slice AND event <> '' AND ts < $2 ORDER BY xid DESC, ord DESC LIMIT 1
) e`
	// revokeSQL invalidates all tokens. The lost commits may include claims, whose tokens must not become valid again.
	revokeSQL = `UPDATE holdfast.fence SET activation = activation + 1000000`
)

// readLoss returns the server's record of lost commits, and the version of its row.
func (h *history) readLoss(ctx context.Context, conn querier) (mark.Loss, uint64, error) {
	row, err := scanClaim(conn.QueryRow(ctx, h.sql.readClaim, mark.LossRow))
	if err != nil {
		return mark.Loss{}, 0, err
	}
	loss, err := mark.Decode[mark.Loss](row)
	return loss, row.Version, err
}

// isNew reports whether a loss was recorded after the store was opened.
func (h *history) isNew(loss mark.Loss) bool { return loss.ID != "" && loss.ID != h.knownLoss.ID }

// checkLoss returns an error if any node has recorded a loss since the store was opened.
func (h *history) checkLoss(ctx context.Context, conn querier) error {
	loss, _, err := h.readLoss(ctx, conn)
	if err == nil && h.isNew(loss) {
		return fmt.Errorf("%w: %w %s: restart the node", ErrMoved, mark.ErrLoss, loss.Period())
	}
	return err
}

// recordLoss records that the server lacks commits, unless another connection has already recorded this loss. The
// period starts at the newest event before lostAt, which is in Unix nanoseconds. recordLoss also revokes all tokens, so
// that no node can continue with the state that it has cached.
func (h *history) recordLoss(ctx context.Context, conn *pgx.Conn, lostAt int64) error {
	// A restore can bring back the record of a loss that precedes the known one.
	earlier, version, err := h.readLoss(ctx, conn)
	if err != nil || (h.isNew(earlier) && !earlier.To.Before(h.knownLoss.To)) {
		return err
	}

	loss := mark.Loss{ID: rand.Text(), To: time.Now().UTC()}
	if loss.To.Before(h.knownLoss.To) { // a clock was wrong, and the check above must accept this record
		loss.To = h.knownLoss.To
	}
	if earlier.Open() {
		loss.From = earlier.From
	} else if loss.From, err = h.newestBefore(ctx, conn, lostAt); err != nil {
		return err
	}

	swap := h.sql.updateClaim
	if version == 0 {
		swap = h.sql.insertClaim
	}
	tag, err := conn.Exec(ctx, swap, mark.LossRow, 0, mark.Encode(loss).Owner, []string{}, int64(version+1))
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return cmp.Or(h.checkLoss(ctx, conn), errors.New("another program has changed the record of lost commits"))
	}

	// This is a separate transaction, so that a deadlock with an append cannot roll back the record.
	for range maxTries {
		if _, err = conn.Exec(ctx, h.sql.revoke); !isRetryable(err) {
			break
		}
	}
	return err
}

// newestBefore returns the time of the newest event before a time in Unix nanoseconds, or zero if there is none.
func (h *history) newestBefore(ctx context.Context, conn querier, before int64) (time.Time, error) {
	var nanos *int64
	if err := conn.QueryRow(ctx, h.sql.survivor, journal.Slices, before).Scan(&nanos); err != nil || nanos == nil {
		return time.Time{}, err
	}
	return time.Unix(0, *nanos).UTC(), nil
}

func (s *Store) newestEventTime(ctx context.Context) (at time.Time, err error) {
	err = s.withReadConn(ctx, "read the newest event", func(ctx context.Context, conn *pgxpool.Conn) (err error) {
		at, err = s.history.newestBefore(ctx, conn, time.Now().UnixNano())
		return err
	})
	return at, err
}

// CheckHistory returns an error that wraps [ErrMoved] if any node has detected, since the store was opened, that
// a failover or a restore has lost acknowledged commits. The store then rejects reads and appends, because the state
// that its callers have cached may be invalid. A node calls CheckHistory every few seconds.
func (s *Store) CheckHistory(ctx context.Context) error {
	return s.withConn(ctx, s.arbiter, "check history", func(ctx context.Context, conn *pgxpool.Conn) error {
		rewound := s.history.claims.check() // first, so that it is returned only after it was recorded
		err := cmp.Or(s.history.recordRewind(ctx, conn.Conn()), rewound)
		if err == nil {
			err = s.history.checkLoss(ctx, conn)
		}
		if errors.Is(err, mark.ErrLoss) {
			s.pool.Reset()
			s.committer.pool.Reset()
		}
		if (err == nil || errors.Is(err, mark.ErrLoss)) && s.history.timeline.Load() != nil { // this node has checked the server
			err = cmp.Or(err, s.history.storeTimeline(ctx, conn.Conn()))
		}
		if err != nil {
			return unavailableError("check history", err)
		}
		return nil
	})
}

// setUpArbiter configures a connection for the claim rows. It accepts a server whose loss is recorded, so that
// the node can leave its cluster gracefully.
func (s *Store) setUpArbiter(ctx context.Context, conn *pgx.Conn) error {
	if err := s.setUpConn(ctx, conn); !errors.Is(err, mark.ErrLoss) {
		return err
	}
	return nil
}
