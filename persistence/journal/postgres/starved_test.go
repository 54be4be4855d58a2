//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// openQuiet opens a store that uses its connections only for calls, and keeps them open. It has one for each kind of work.
func openQuiet(t *testing.T, cfg postgres.Config) (*postgres.Store, journal.Token) {
	t.Helper()
	cfg.Timeout, cfg.IdleTimeout, cfg.Connections = endless, endless, 1
	s := closing(t, open(t, cfg))
	s.Pruning()

	setVoters(t, s)
	return s, claimed(t, s, 1)
}

// backends returns the IDs of the server processes that stores use.
func backends(t *testing.T, watch *pgx.Conn) []int {
	t.Helper()
	rows, _ := watch.Query(t.Context(), "SELECT pid FROM pg_stat_activity WHERE application_name = 'holdfast' ORDER BY pid")
	pids, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil {
		t.Fatal(err)
	}
	return pids
}

// settledBackends is like backends, but first waits until only the three of a store from openQuiet remain.
func settledBackends(t *testing.T, s *postgres.Store, watch *pgx.Conn) (pids []int) {
	t.Helper()
	if _, _, err := s.Command(t.Context(), journal.Stream{Shard: account, ID: "a"}, "none"); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "three connections", func() bool {
		pids = backends(t, watch)
		return len(pids) == 3
	})
	return pids
}

// whileSuspended calls f with idle connections whose server processes get no CPU time for d.
func whileSuspended(pids []int, d time.Duration, f func()) {
	signal := func(sig syscall.Signal) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, sig) // callers check that the processes still exist
		}
	}

	time.Sleep(2 * postgres.IdleTrust)
	signal(syscall.SIGSTOP)
	var resuming sync.WaitGroup
	resuming.Go(func() {
		time.Sleep(d)
		signal(syscall.SIGCONT)
	})
	f()
	resuming.Wait()
}

func TestSlowPingsShowLag(t *testing.T) {
	var log strings.Builder
	s, _ := openQuiet(t, postgres.Config{Schema: freshSchema(t), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	watch := session(t)
	waittest.Until(t, "the store reports and logs the lag", func() bool {
		_, _ = s.ReadClaim(t.Context(), "bank") // may be a fast ping
		whileSuspended(backends(t, watch), 300*time.Millisecond, func() { _, _ = s.ReadClaim(t.Context(), "bank") })
		return s.CPULag() > 0 && strings.Contains(log.String(), "round trips are unsteady")
	})
}

func TestStarvedServerGetsNoEarlyCheck(t *testing.T) {
	var checked atomic.Pointer[time.Time]
	login := loginFunc(func(context.Context, *pgx.ConnConfig) error {
		checked.CompareAndSwap(nil, new(time.Now()))
		return nil
	})
	schema := freshSchema(t)
	s, token := openQuiet(t, postgres.Config{Schema: schema, Login: login})
	release := hold(t, schema, "a")
	s.FixLag(400 * time.Millisecond)
	checked.Store(nil)

	started, appended := time.Now(), make(chan error)
	go func() { appended <- appendOne(t.Context(), s, adding(token, "a", 0, "1")) }()
	waittest.Until(t, "the watchdog connects", func() bool { return checked.Load() != nil })
	release(false)

	if err, got := <-appended, checked.Load().Sub(started); err != nil || got < 4*time.Second {
		t.Errorf("got %v and a check after %v, want success and at least ten times the lag", err, got)
	}
}

// abandon starts a call, cancels it while it waits for a lock, and returns its error.
func abandon(t *testing.T, watch *pgx.Conn, call func(context.Context) error) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error)
	go func() { result <- call(ctx) }()

	waittest.Until(t, "the call is blocked", func() bool { return waitingFor(t, watch) == 1 })
	cancel()
	return <-result
}

func TestStarvedServerKeepsAbandonedConnections(t *testing.T) {
	schema, locker, watch := freshSchema(t), session(t), session(t)
	s, token := openQuiet(t, postgres.Config{Schema: schema})
	mustAppend(t, s, adding(token, "a", 0, "1"))
	before := settledBackends(t, s, watch)

	st := journal.Stream{Shard: account, ID: "a"}
	for _, tt := range []struct {
		name, table string
		call        func(context.Context) error
		want        error
	}{
		{"Load", "events", func(ctx context.Context) error { _, err := s.Load(ctx, st); return err }, journal.ErrUnavailable},
		{"Read", "events", func(ctx context.Context) error { _, err := s.Read(ctx, st, 0, 0); return err }, journal.ErrUnavailable},
		{"Snapshot", "snapshot", func(ctx context.Context) error { _, _, err := s.Snapshot(ctx, st); return err }, journal.ErrUnavailable},
		{"Command", "command", func(ctx context.Context) error { _, _, err := s.Command(ctx, st, "x"); return err }, journal.ErrUnavailable},
		{"ReadClaim", "claim", func(ctx context.Context) error { _, err := s.ReadClaim(ctx, "bank"); return err }, journal.ErrUnavailable},
		{"Claim", "fence", func(ctx context.Context) error { _, err := s.Claim(ctx, account, 1, 2, "n"); return err }, journal.ErrUnknown},
		{"SwapClaim", "claim", func(ctx context.Context) error {
			_, _, err := s.SwapClaim(ctx, "other", 0, journal.Claim{Generation: 1})
			return err
		}, journal.ErrUnknown},
	} {
		s.FixLag(time.Second)
		_ = tt.call(t.Context()) // prepares its statement, and resolves the previous write

		s.FixLag(time.Second)
		execOn(t, locker, "BEGIN; LOCK "+quoted(schema, tt.table))
		if err := abandon(t, watch, tt.call); !errors.Is(err, tt.want) || !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want %v because of the cancellation", tt.name, err, tt.want)
		}
		execOn(t, locker, "ROLLBACK")
		waittest.Until(t, "the statement has finished", func() bool { return s.BusyConns() == 0 })

		if after := backends(t, watch); !slices.Equal(after, before) {
			t.Fatalf("%s: got the server processes %v, want %v", tt.name, after, before)
		}
	}
}

// A late claim would fence the token that its caller has obtained in the meantime.
func TestAbandonedClaimIsNotSentLater(t *testing.T) {
	schema, locker, watch := freshSchema(t), session(t), session(t)
	s, token := openQuiet(t, postgres.Config{Schema: schema})
	s.CloseWorkConns() // a new connection must prepare the statement, which needs the lock
	s.FixLag(time.Second)

	execOn(t, locker, "BEGIN; LOCK "+quoted(schema, "fence"))
	err := abandon(t, watch, func(ctx context.Context) error { _, err := s.Claim(ctx, account, 1, 1, "n"); return err })
	if !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
	execOn(t, locker, "ROLLBACK")
	waittest.Until(t, "the operation has finished", func() bool { return s.BusyConns() == 0 })

	mustAppend(t, s, adding(token, "a", 0, "1"))
}

// If both claims waited for the row, the abandoned one might commit last.
func TestClaimWaitsForAbandonedClaim(t *testing.T) {
	schema, locker, watch := freshSchema(t), session(t), session(t)
	s := closing(t, open(t, postgres.Config{Schema: schema, Timeout: endless}))
	claimed(t, s, 1)
	claim := func(ctx context.Context) error { _, err := s.Claim(ctx, account, 1, 1, "n"); return err }
	s.FixLag(time.Second)

	execOn(t, locker, "BEGIN; SELECT FROM "+quoted(schema, "fence")+" FOR SHARE")
	if err := abandon(t, watch, claim); !errors.Is(err, journal.ErrUnknown) {
		t.Errorf("first claim: got %v, want ErrUnknown", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := claim(ctx); !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("retry: got %v, want ErrUnavailable, because it must not be sent", err)
	}
	if _, err := s.Claim(t.Context(), journal.Shard{Type: "other"}, 1, 1, "n"); err != nil {
		t.Errorf("claim of another shard: %v", err)
	}

	execOn(t, locker, "ROLLBACK")
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for range 20 { // a select between the finished claim and ctx would be random
		if err := claim(ctx); !errors.Is(err, journal.ErrClosed) {
			t.Fatalf("after Close: got %v, want ErrClosed", err)
		}
	}
}

// An abandoned statement must not occupy its connection until Timeout, whether or not the server lags.
func TestAbandonedStatementIsInterrupted(t *testing.T) {
	for _, lag := range []time.Duration{0, 60 * time.Millisecond} {
		t.Run(lag.String(), func(t *testing.T) {
			schema, locker, watch := freshSchema(t), session(t), session(t)
			s, _ := openQuiet(t, postgres.Config{Schema: schema})
			s.FixLag(lag)

			execOn(t, locker, "BEGIN; LOCK "+quoted(schema, "claim"))
			defer execOn(t, locker, "ROLLBACK")
			err := abandon(t, watch, func(ctx context.Context) error { _, err := s.ReadClaim(ctx, "bank"); return err })
			if !errors.Is(err, journal.ErrUnavailable) {
				t.Errorf("got %v, want ErrUnavailable", err)
			}
			waittest.Until(t, "the statement is interrupted", func() bool { return waitingFor(t, watch) == 0 })
		})
	}
}

// notifyingConn calls closed when it is closed.
type notifyingConn struct {
	net.Conn

	closed func()
}

func (c notifyingConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// If a statement finishes while the watchdog is connecting, its idle process must not be terminated.
func TestWatchdogSparesFinishedStatement(t *testing.T) {
	var armed atomic.Bool
	connecting, resume, checked := make(chan struct{}), make(chan struct{}), make(chan struct{})
	login := loginFunc(func(_ context.Context, cc *pgx.ConnConfig) error {
		if !armed.Swap(false) {
			return nil
		}

		dial := cc.DialFunc
		cc.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return notifyingConn{conn, sync.OnceFunc(func() { close(checked) })}, err
		}
		close(connecting)
		<-resume
		return nil
	})
	schema, watch := freshSchema(t), session(t)
	s, token := openQuiet(t, postgres.Config{Schema: schema, Login: login, ConnectTimeout: waittest.Limit(t)})
	before := settledBackends(t, s, watch)

	release := hold(t, schema, "a")
	armed.Store(true)
	appended := make(chan error)
	go func() { appended <- appendOne(t.Context(), s, adding(token, "a", 0, "1")) }()
	<-connecting
	release(false)
	if err := <-appended; err != nil {
		t.Error(err)
	}

	time.Sleep(postgres.AnswerMargin) // the process must have been idle for a while
	close(resume)
	<-checked
	mustAppend(t, s, adding(token, "a", 1, "2"))
	if after := settledBackends(t, s, watch); !slices.Equal(after, before) {
		t.Errorf("got the server processes %v, want %v", after, before)
	}
}
