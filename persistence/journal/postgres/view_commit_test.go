//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

type lineEvent = projection.Envelope[credited]

// An event whose transaction cannot commit is identified, although its handler returns nil, and can be skipped.
func TestViewStuckAtFailedCommit(t *testing.T) {
	for name, tt := range map[string]struct {
		statement, cause string // the statement runs for the second event
	}{
		"ignored error":       {"INSERT INTO line VALUES ('a', 1)", "has ignored the error of a statement"},
		"deferred constraint": {"INSERT INTO note VALUES ('unknown', 1)", "foreign key"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLines(t, freshSchema(t))
			l.tables = []string{"CREATE TABLE note (entity TEXT, seq BIGINT, FOREIGN KEY (entity, seq) REFERENCES line DEFERRABLE INITIALLY DEFERRED)"}
			l.after = func(ctx context.Context, tx *sql.Tx, e lineEvent) error {
				if e.Seq == 2 {
					_, _ = tx.ExecContext(ctx, tt.statement)
				}
				return nil
			}
			for range 3 {
				l.add("a", time.Now(), false)
			}
			b, stop := l.follow()
			defer stop()

			var failure projection.Failure
			waittest.Until(t, "the slice is stuck", func() bool {
				for _, failure = range b.Failures() {
					status, err := b.Status(t.Context())
					return failure.Stuck != nil && err == nil && len(status.Stuck()) == 1
				}
				return false
			})
			if failure.Stuck.Seq != 2 || !strings.Contains(failure.Cause, tt.cause) {
				t.Fatalf("got %+v, want event 2 with the cause %q", failure.Stuck, tt.cause)
			}

			if err := b.Skip(t.Context(), failure.Slice, failure.Stuck.ID()); err != nil {
				t.Fatal(err)
			}
			l.await(2)
			waittest.Until(t, "the failure is cleared", func() bool { return len(b.Failures()) == 0 })
		})
	}
}

// The first event cannot commit without the second one, and both wait for a row from elsewhere. The view continues when
// that row arrives, although it has been stuck at the first event.
func TestViewRetriesWholePageAfterFailedCommit(t *testing.T) {
	l := newLines(t, freshSchema(t))
	l.tables = []string{
		"CREATE TABLE customer (name TEXT PRIMARY KEY)",
		"CREATE TABLE invoice (name TEXT PRIMARY KEY REFERENCES customer DEFERRABLE INITIALLY DEFERRED)",
		"CREATE TABLE item (name TEXT REFERENCES invoice DEFERRABLE INITIALLY DEFERRED)",
	}
	l.after = func(ctx context.Context, tx *sql.Tx, e lineEvent) error {
		_, err := tx.ExecContext(ctx, map[uint64]string{1: "INSERT INTO item VALUES ('a')", 2: "INSERT INTO invoice VALUES ('a')"}[e.Seq])
		return err
	}
	l.add("a", time.Now(), false)
	l.add("a", time.Now(), false)
	b, stop := l.follow()
	defer stop()

	waittest.Until(t, "the slice is stuck", func() bool {
		failures := b.Failures()
		return len(failures) == 1 && failures[0].Stuck != nil
	})
	if _, err := l.db.ExecContext(t.Context(), "INSERT INTO customer VALUES ('a')"); err != nil {
		t.Fatal(err)
	}
	l.await(2)
}

// After a lost connection, the next commit is checked. That must neither blame an event nor disturb a handler that
// recovers with a savepoint, satisfies a deferred constraint late, or leaves its rows open.
func TestViewCheckSparesHealthyHandlers(t *testing.T) {
	for name, statements := range map[string][]string{
		"savepoint":           {"SAVEPOINT s", "SELECT 1 / 0", "ROLLBACK TO SAVEPOINT s"},
		"deferred constraint": {"INSERT INTO note VALUES ('late')", "INSERT INTO topic VALUES ('late') ON CONFLICT DO NOTHING"},
		"open rows":           nil,
	} {
		t.Run(name, func(t *testing.T) {
			l := newLines(t, freshSchema(t))
			l.tables = []string{"CREATE TABLE topic (name TEXT PRIMARY KEY)", "CREATE TABLE note (topic TEXT REFERENCES topic DEFERRABLE INITIALLY DEFERRED)"}
			var attempts atomic.Int32
			var blamed atomic.Pointer[projection.Stuck]
			l.observe = func(s projection.SliceStats) { blamed.CompareAndSwap(nil, s.Stuck) }
			l.after = func(ctx context.Context, tx *sql.Tx, _ lineEvent) error {
				for _, statement := range statements {
					_, _ = tx.ExecContext(ctx, statement)
				}

				var pid int
				row := tx.QueryRowContext(ctx, "SELECT pg_backend_pid()")
				if attempts.Add(1) > 3 && statements == nil {
					return row.Err()
				}
				if err := row.Scan(&pid); err != nil || attempts.Load() > 3 {
					return err
				}
				_, err := l.db.ExecContext(ctx, "SELECT pg_terminate_backend($1)", pid)
				return errors.Join(err, l.awaitExit(ctx, pid))
			}
			l.add("a", time.Now(), false)
			_, stop := l.follow()
			defer stop()

			l.await(1)
			if got := blamed.Load(); got != nil || attempts.Load() != 4 {
				t.Errorf("got %+v after %d attempts, want no blamed event after 4", got, attempts.Load())
			}
		})
	}
}

// awaitExit waits until a process of the server has exited.
func (l *lines) awaitExit(ctx context.Context, pid int) (err error) {
	for running := true; running && err == nil; {
		err = l.db.QueryRowContext(ctx, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE pid = $1)", pid).Scan(&running)
	}
	return err
}
