package postgres

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A node that outlasts a failover checks that its last events have survived, and then stores the new timeline. If a
// starting node finds an older timeline and a cluster that has not stopped gracefully, no node has made that check.

const (
	// timelineRow has the timeline on which nodes last ran.
	timelineRow = journal.Reserved + "timeline"
	// votersSQL returns a number that changes while a cluster runs, and is 0 if all clusters have stopped gracefully.
	votersSQL = `SELECT coalesce(sum(version), 0)::int8 FROM holdfast.claim WHERE cardinality(voters) > 0`
	// setRowSQL sets the owner of a claim row.
	setRowSQL = `INSERT INTO holdfast.claim AS c (cluster, generation, owner, voters, version) VALUES ($1, 0, $2, '{}', 1)
ON CONFLICT (cluster) DO UPDATE SET owner = $2, version = c.version + 1 WHERE c.owner <> $2`
	// survivorPoll is the time between two looks for a running node.
	survivorPoll = 200 * time.Millisecond
)

// CheckPromotion records a possible loss of commits if a standby was promoted while a cluster ran, and none of its
// nodes is left to check that their commits have survived. In that situation, it first waits up to patience for
// a sign of such a node. A node calls CheckPromotion when it starts, and reports the result as the problem commits-lost.
func (s *Store) CheckPromotion(ctx context.Context, patience time.Duration) error {
	var first int64
	for until, done := time.Now().Add(patience), false; ; {
		err := s.withConn(ctx, s.arbiter, "check promotion", func(ctx context.Context, conn *pgxpool.Conn) error {
			versions, err := s.history.uncheckedClaims(ctx, conn.Conn())
			if first == 0 {
				first = versions
			}
			abandoned := versions != 0 && versions == first
			done = !abandoned || time.Now().After(until)
			if err == nil && done && abandoned {
				err = s.history.recordPossibleLoss(ctx, conn.Conn())
			}
			if err == nil && done {
				err = s.history.storeTimeline(ctx, conn.Conn())
			}
			if err != nil {
				return unavailableError("check promotion", err)
			}
			return nil
		})
		if err != nil || done {
			return err
		}
		if !wait.Sleep(ctx, survivorPoll) {
			return unavailableError("check promotion", ctx.Err())
		}
	}
}

// uncheckedClaims returns the result of votersSQL if the server has another timeline than the stored one, and 0 otherwise.
func (h *history) uncheckedClaims(ctx context.Context, conn *pgx.Conn) (versions int64, err error) {
	row, err := scanClaim(conn.QueryRow(ctx, h.sql.readClaim, timelineRow))
	system, number, _ := strings.Cut(row.Owner, "/")
	if err == nil && timelineOf(conn.PgConn()).divergesFrom(timeline{system, number}) {
		err = conn.QueryRow(ctx, h.sql.voters).Scan(&versions)
	}
	return versions, err
}

// storeTimeline stores the timeline of a connection, unless this store has already done that.
func (h *history) storeTimeline(ctx context.Context, conn *pgx.Conn) error {
	t := timelineOf(conn.PgConn())
	if stored := h.timeline.Load(); t.system != "" && (stored == nil || *stored != t) {
		row, err := scanClaim(conn.QueryRow(ctx, h.sql.readClaim, timelineRow))
		if err == nil && row.Owner != t.String() { // most starts need no write
			_, err = conn.Exec(ctx, h.sql.setRow, timelineRow, t.String())
		}
		if err != nil {
			return err
		}
	}
	h.timeline.Store(&t)
	return nil
}

// recordPossibleLoss records that the commits after the newest event may be missing. It extends an unacknowledged record.
func (h *history) recordPossibleLoss(ctx context.Context, conn *pgx.Conn) error {
	row, err := scanClaim(conn.QueryRow(ctx, h.sql.readClaim, mark.PossibleLossRow))
	if err != nil {
		return err
	}
	earlier, err := mark.Decode[mark.Loss](row)
	loss := mark.Loss{ID: rand.Text(), From: earlier.From, To: time.Now().UTC(), Possible: true}
	if err == nil && !earlier.Open() {
		loss.From, err = h.newestBefore(ctx, conn, loss.To.UnixNano())
	}
	if err == nil {
		_, err = conn.Exec(ctx, h.sql.setRow, mark.PossibleLossRow, mark.Encode(loss).Owner)
	}
	return err
}

// markFormerPrimary records a possible loss on a former primary. A node that starts later and reaches only that
// server cannot recognize it, but reports the record.
func (h *history) markFormerPrimary(ctx context.Context, conn *pgconn.PgConn) error {
	if h.timeline.Load() == nil || h.markedFormer.Load() { // only nodes write marks
		return nil
	}
	loss := mark.Encode(mark.Loss{ID: rand.Text(), To: time.Now().UTC(), Possible: true})

	// The server's standby is gone. The setting lasts only for the batch, because a pooler may share the session.
	var batch pgconn.Batch
	batch.ExecParams("SELECT set_config('synchronous_commit', 'local', true)", nil, nil, nil, nil)
	batch.ExecParams(h.sql.setRow, [][]byte{[]byte(mark.PossibleLossRow), []byte(loss.Owner)}, nil, nil, nil)
	err := conn.ExecBatch(ctx, &batch).Close()
	h.markedFormer.Store(err == nil)
	return err
}
