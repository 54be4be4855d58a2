//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// After its database has stalled, a view handles many events in one transaction again. The virtual-time test
// TestSlicesShareTransactionsAfterStall checks how soon.
func TestViewSharesTransactionsAfterStall(t *testing.T) {
	slowtest.Skip(t)
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, url := newDatabase(t)
	db, err := postgres.OpenView(postgres.Config{URL: url})
	check(db, err)
	t.Cleanup(func() { _ = db.Close() })
	conn := connect(t, url)
	check(conn.Exec(t.Context(), "CREATE TABLE public.lines (round int, tx bigint DEFAULT txid_current())"))
	accounts := persistence.NewType("account", func(_, round int) int { return round })
	note := persistence.Handle(accounts, "note", func(_, round int) ([]int, error) { return []int{round}, nil }, func(n int) int { return n })
	view := projection.New(projection.Config[int, *sql.Tx]{
		Name: "lines", Source: accounts, View: projection.PostgreSQL(db),
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO public.lines (round) VALUES ($1)", e.Event)
			return err
		},
	})
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Entities: []sharding.Entity{accounts, view}, Journal: memory.New(), Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	check(node, err)
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })

	const events = 200
	round := 0
	send := func() { // takes at least a second
		round++
		for i := range events {
			check(note.Ask(t.Context(), node, strconv.Itoa(i), round))
			time.Sleep(5 * time.Millisecond)
		}
	}
	transactions := func() (n int) {
		waittest.Until(t, "the events in the view", func() bool {
			var rows int
			check(nil, conn.QueryRow(t.Context(), "SELECT count(*), count(DISTINCT tx) FROM public.lines WHERE round = $1", round).Scan(&rows, &n))
			return rows == events
		})
		return n
	}
	send()
	transactions()                                                                // the view has started
	check(conn.Exec(t.Context(), "BEGIN; LOCK TABLE public.lines IN SHARE MODE")) // as CREATE INDEX does
	send()
	send()
	check(conn.Exec(t.Context(), "ROLLBACK"))
	// Without a recovery, each round would need about one transaction per event for a minute.
	for rounds := 1; transactions() > events/3 || rounds == 1; rounds++ {
		if rounds == 30 {
			t.Fatalf("after %d rounds, %d events still take %d transactions", rounds, events, transactions())
		}
		send()
	}
}

// The server cancels a handler's statement even if no request to cancel it arrives, as behind RDS Proxy.
func TestServerLimitsStatementOfView(t *testing.T) {
	slowtest.Skip(t)
	_, url := newDatabase(t)
	accounts := persistence.NewType("account", func(_, n int) int { return n })
	note := persistence.Handle(accounts, "note", func(_, n int) ([]int, error) { return []int{n}, nil }, func(n int) int { return n })

	var ended atomic.Bool
	view := projection.New(projection.Config[int, *sql.Tx]{
		Name: "lines", Source: accounts, View: projection.PostgreSQL(openView(t, postgres.Config{URL: url})), Timeout: time.Second,
		Handle: func(ctx context.Context, tx *sql.Tx, _ projection.Envelope[int]) error {
			_, err := tx.ExecContext(context.WithoutCancel(ctx), "SELECT pg_sleep(3600)")
			ended.Store(true)
			return err
		},
	})
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Entities: []sharding.Entity{accounts, view}, Journal: memory.New(), Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })

	if _, err := note.Ask(t.Context(), node, "a", 1); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "the end of the statement", ended.Load)
}
