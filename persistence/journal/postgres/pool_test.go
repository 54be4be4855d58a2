//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

func TestArbiterWhileOtherConnectionsAreBusy(t *testing.T) {
	schema := freshSchema(t)
	s := closing(t, open(t, postgres.Config{Schema: schema, Timeout: endless}))
	const writers = 4
	var appends []journal.Append
	for n := range writers {
		a := adding(journal.Token{}, fmt.Sprint(n), 0, "1")
		a.Stream.Index = n
		var err error
		if a.Token, err = s.Claim(t.Context(), a.Stream.Shard, 1, 1, "n"); err != nil {
			t.Fatal(err)
		}
		appends = append(appends, a)
	}

	locker, watch := session(t), session(t)
	if _, err := locker.Exec(t.Context(), "BEGIN; LOCK "+quoted(schema, "events")); err != nil {
		t.Fatal(err)
	}
	var calls sync.WaitGroup
	for range 2 * postgres.DefaultConnections {
		calls.Go(func() { _, _ = s.Tail(t.Context(), journal.SliceOf("account", "a"), "", 0) })
	}

	waittest.Until(t, "tails leave one connection", func() bool { return waitingFor(t, watch) == postgres.DefaultConnections-1 })
	if _, _, err := s.Snapshot(t.Context(), appends[0].Stream); err != nil {
		t.Errorf("a read while the tails are blocked: %v", err)
	}
	calls.Go(func() { _, _ = s.Read(t.Context(), appends[0].Stream, 0, 0) })
	impatient, giveUp := context.WithCancel(t.Context())
	var abandoned sync.WaitGroup
	for n, a := range appends {
		abandoned.Go(func() { _ = appendOne(impatient, s, a) })
		waittest.Until(t, "one more writer is blocked", func() bool { return waitingFor(t, watch) == postgres.DefaultConnections+n+1 })
	}

	giveUp() // leaves the appends in doubt, which makes other calls wait for a writer
	abandoned.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, swapped, err := s.SwapClaim(ctx, "bank", 0, journal.Claim{Generation: 1}); err != nil || !swapped {
		t.Errorf("SwapClaim: got %v, %v, want it swapped", swapped, err)
	}
	if row, err := s.ReadClaim(ctx, "bank"); err != nil || row.Generation != 1 {
		t.Errorf("ReadClaim: got %+v, %v, want generation 1", row, err)
	}
	if _, err := locker.Exec(t.Context(), "ROLLBACK"); err != nil {
		t.Error(err)
	}
	calls.Wait()
}

// connections returns the number of connections that stores and views have open.
func connections(tb testing.TB, conn *pgx.Conn) (n int) {
	tb.Helper()
	if err := conn.QueryRow(tb.Context(), "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'holdfast'").Scan(&n); err != nil {
		tb.Fatal(err)
	}
	return n
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	cfg := postgres.Config{URL: server.URL(), Schema: freshSchema(t), IdleTimeout: 500 * time.Millisecond}
	s := closing(t, open(t, cfg))
	useAll(t.Context(), t, s)
	tok := claimed(t, s, 1)
	mustAppend(t, s, adding(tok, "a", 0, "1"))
	if err := openView(t, cfg).PingContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	watch := session(t)
	waittest.Until(t, "only the health check has a connection", func() bool {
		_, err := s.ReadClaim(t.Context(), "bank")
		return err == nil && connections(t, watch) == 1
	})
	mustAppend(t, s, adding(tok, "a", 1, "2"))
}

func TestCallsWhenServerIsFull(t *testing.T) {
	schema := freshSchema(t)
	execSQL(t, "CREATE ROLE limited LOGIN CONNECTION LIMIT 4")
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY limited", "DROP ROLE limited") })
	if err := postgres.Migrate(t.Context(), postgres.Config{URL: server.URL(), Schema: schema}); err != nil {
		t.Fatal(err)
	}

	in := pgx.Identifier{schema}.Sanitize()
	execSQL(t, "GRANT USAGE ON SCHEMA "+in+" TO limited", "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "+in+" TO limited")
	cfg := postgres.Config{URL: strings.Replace(server.URL(), "user=holdfast", "user=limited", 1), Schema: schema}
	s, view := closing(t, open(t, cfg)), openView(t, cfg)
	tok := claimed(t, s, 1)
	if err := view.PingContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.ReadClaim(t.Context(), "bank"); err != nil {
		t.Fatal(err)
	}

	var calls sync.WaitGroup
	for n := range 20 {
		calls.Go(func() {
			id := fmt.Sprint(n)
			_, viewErr := view.ExecContext(t.Context(), "SELECT pg_sleep(0.01)")
			_, readErr := s.Read(t.Context(), journal.Stream{Shard: account, ID: id}, 0, 0)
			_, claimErr := s.ReadClaim(t.Context(), "bank")
			if err := appendOne(t.Context(), s, adding(tok, id, 0, "1")); err != nil || viewErr != nil || readErr != nil || claimErr != nil {
				t.Errorf("append: %v; view: %v; read: %v; claim: %v", err, viewErr, readErr, claimErr)
			}
		})
	}
	calls.Wait()
}

// openLimited opens a store as the role scarce, which may have the given number of connections.
func openLimited(t *testing.T, limit int, cfg postgres.Config) *postgres.Store {
	t.Helper()
	execSQL(t, fmt.Sprint("CREATE ROLE scarce LOGIN CONNECTION LIMIT ", limit), "GRANT CREATE ON DATABASE postgres TO scarce")
	t.Cleanup(func() { execSQL(t, "DROP OWNED BY scarce", "DROP ROLE scarce") })

	cfg.URL, cfg.IdleTimeout = strings.Replace(server.URL(), "user=holdfast", "user=scarce", 1), endless
	return closing(t, open(t, cfg))
}

// callConcurrently mixes appends, reads and calls for the claim rows, all of which must succeed.
func callConcurrently(t *testing.T, s *postgres.Store, token journal.Token) {
	t.Helper()
	var calls sync.WaitGroup
	for n := range 10 {
		calls.Go(func() {
			for seq := range uint64(20) {
				a := adding(token, fmt.Sprint(n), seq, "1")
				_, claimErr := s.ReadClaim(t.Context(), "bank")
				_, readErr := s.Read(t.Context(), a.Stream, 0, 0)
				if err := errors.Join(claimErr, readErr, appendOne(t.Context(), s, a)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	calls.Wait()
}

func TestCallsWithTwoConnections(t *testing.T) {
	for name, limit := range map[string]int{"slots stay free": 2, "other clients take every free slot": 0} {
		t.Run(name, func(t *testing.T) {
			s := openLimited(t, 2, postgres.Config{Schema: freshSchema(t)})
			token := claimed(t, s, 1)

			execSQL(t, fmt.Sprint("ALTER ROLE scarce CONNECTION LIMIT ", limit))
			callConcurrently(t, s, token)
		})
	}
}

func TestSpareArbiterConnectionIsShared(t *testing.T) {
	schema, admin, watch := freshSchema(t), session(t), session(t)
	s := openLimited(t, 10, postgres.Config{Schema: schema})
	token := claimed(t, s, 1)
	s.Pruning() // the pruner also reads the claim rows, and would be a third blocked call

	// Open both connections for the claim rows, and remove all others.
	execOn(t, admin, "BEGIN; LOCK "+quoted(schema, "claim"))
	var calls sync.WaitGroup
	for range 2 {
		calls.Go(func() { _, _ = s.ReadClaim(t.Context(), "bank") })
	}

	waittest.Until(t, "two blocked calls", func() bool { return waitingFor(t, watch) == 2 })
	execSQL(t, "ALTER ROLE scarce CONNECTION LIMIT 0")
	s.CloseWorkConns()
	execOn(t, admin, "ROLLBACK")
	calls.Wait()

	callConcurrently(t, s, token)
}

func TestLastArbiterConnectionIsReserved(t *testing.T) {
	s := openLimited(t, 10, postgres.Config{Schema: freshSchema(t)})
	token := claimed(t, s, 1)
	setVoters(t, s)
	execSQL(t, "ALTER ROLE scarce CONNECTION LIMIT 0")
	s.CloseWorkConns()

	err := appendOne(t.Context(), s, adding(token, "a", 0, "1"))
	if !errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "the limit of the role") {
		t.Errorf("got %v, want ErrUnavailable with the remedy", err)
	}
	setVoters(t, s)
}

// The server has sent all rows and is idle, which must not be mistaken for a lost connection.
func TestViewRowsReadSlowly(t *testing.T) {
	const want = 1000
	rows, err := openView(t, postgres.Config{URL: server.URL()}).QueryContext(t.Context(), "SELECT repeat('x', 60) FROM generate_series(1, $1::int)", want)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close() //nolint:errcheck // Err is checked
	started := time.Now()
	waittest.Until(t, "the watchdog has had time to act", func() bool { return time.Since(started) > postgres.AnswerMargin+time.Second })
	got := 0
	for rows.Next() {
		got++
	}
	if got != want || rows.Err() != nil {
		t.Errorf("got %d rows, %v, want %d", got, rows.Err(), want)
	}
}

// loginFunc is a function that implements postgres.Login.
type loginFunc func(context.Context, *pgx.ConnConfig) error

func (f loginFunc) BeforeConnect(ctx context.Context, c *pgx.ConnConfig) error { return f(ctx, c) }

// On a full server, another client would take the place of a connection that the view closes.
func TestViewKeepsItsConnectionWhenServerIsFull(t *testing.T) {
	execSQL(t, "CREATE ROLE single LOGIN CONNECTION LIMIT 1")
	t.Cleanup(func() { execSQL(t, "DROP ROLE single") })
	var attempts atomic.Int32
	resume := make(chan struct{})
	view := openView(t, postgres.Config{
		URL: strings.Replace(server.URL(), "user=holdfast", "user=single", 1), ConnectTimeout: waittest.Limit(t),
		Login: loginFunc(func(ctx context.Context, _ *pgx.ConnConfig) error {
			if attempts.Add(1) == 2 {
				select {
				case <-resume:
				case <-ctx.Done():
				}
			}
			return nil
		}),
	})
	held, err := view.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	var want int
	if err := held.QueryRowContext(t.Context(), "SELECT pg_backend_pid()").Scan(&want); err != nil {
		t.Fatal(err)
	}
	var statements sync.WaitGroup
	for range 2 {
		statements.Go(func() {
			var got int
			if err := view.QueryRowContext(t.Context(), "SELECT pg_backend_pid() FROM pg_sleep(0.2)").Scan(&got); err != nil || got != want {
				t.Errorf("got server process %d, %v, want %d", got, err, want)
			}
		})
	}

	waittest.Until(t, "the limit counts the connection and the delayed attempt, but not the rejected one", func() bool {
		return view.Stats().MaxOpenConnections == 2
	})
	if err := held.Close(); err != nil {
		t.Error(err)
	}
	close(resume)
	statements.Wait()
}
