package dbos

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	// callers run a workflow each, on accounts chosen at random.
	callers  = 64
	accounts = 10_000
)

// transfer moves 1 from one account to another.
type transfer struct{ From, To string }

func draw(caller int) transfer {
	return transfer{turns.ID(turns.Pick(accounts, callers, caller)), turns.ID(turns.Pick(accounts, callers, caller))}
}

var last atomic.Int64

// newID returns one that was not used before.
func newID() string { return fmt.Sprintf("%d-%d", os.Getpid(), last.Add(1)) }

// BenchmarkTransfer is how many workflows of two steps end a second, each of which changes one
// account exactly once: with Holdfast, with DBOS on the same server, and the two calls without
// a workflow.
func BenchmarkTransfer(b *testing.B) {
	holdfast, calls := onHoldfast(b)
	others := onDBOS(b)
	for b.Loop() {
		o := turns.Compare(b, turns.Pace{Rounds: 7, Turn: time.Second, CPU: processor(b)},
			turns.Side{Name: "DBOS", Run: others},
			turns.Side{Name: "workflows", Run: holdfast},
			turns.Side{Name: "calls", Run: calls, Of: 1})
		b.ReportMetric(o.Rate[0], "dbos/s")
		b.ReportMetric(o.Rate[1], "workflows/s")
		b.ReportMetric(o.Ratio[1], "of-dbos")
		b.ReportMetric(1/o.Ratio[2], "of-the-calls")
		b.ReportMetric(o.Cost[0]/o.Cost[1], "of-dbos-by-processor-time")
		b.ReportMetric(o.Cost[2]/o.Cost[1], "of-the-calls-by-processor-time")
	}
	b.ReportMetric(0, "ns/op") // of no use: an iteration is a comparison
}

// server is the URL of the one that the variables of PostgreSQL's clients name.
func server(b *testing.B) string {
	b.Helper()
	if os.Getenv("PGHOST") == "" {
		b.Fatal("PGHOST is not set: run this by pg_virtualenv")
	}
	u := url.URL{
		Scheme: "postgres", User: url.UserPassword(os.Getenv("PGUSER"), os.Getenv("PGPASSWORD")),
		Host: os.Getenv("PGHOST") + ":" + os.Getenv("PGPORT"), Path: "postgres", RawQuery: "sslmode=disable",
	}
	return u.String()
}

// processor returns what tells how long this process and the server have computed: what else
// the machine does hardly changes it.
func processor(b *testing.B) func() time.Duration {
	b.Helper()
	conn, err := pgx.Connect(b.Context(), server(b))
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close(b.Context()) //nolint:errcheck // it was only read
	return turns.Processor(int(conn.PgConn().PID()), os.Getpid())
}

type run = func(d time.Duration) float64

func onHoldfast(b *testing.B) (workflows, calls run) {
	b.Helper()
	ctx := b.Context()
	store, err := postgres.Open(ctx, postgres.Config{URL: server(b)})
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = store.Close() })
	account := persistence.NewType("account", func(balance, change int) int { return balance + change })
	add := persistence.Handle(account, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(balance int) int { return balance })
	move := workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t transfer) (int, error) {
		if _, err := add.Ask(ctx, w, t.From, -1); err != nil {
			return 0, err
		}
		return add.Ask(ctx, w, t.To, 1)
	})
	move.AtOnce = callers
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "bench", Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		Entities: []sharding.Entity{account, move}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	workflows = func(d time.Duration) float64 {
		return turns.Callers(b, callers, d, func(caller, _ int) error {
			_, err := move.Run(ctx, node, newID(), draw(caller))
			return err
		})
	}
	calls = func(d time.Duration) float64 {
		return turns.Callers(b, callers, d, func(caller, _ int) error {
			t, id := draw(caller), newID()
			if _, err := add.Ask(sharding.CommandID(ctx, id+"-from"), node, t.From, -1); err != nil {
				return err
			}
			_, err := add.Ask(sharding.CommandID(ctx, id+"-to"), node, t.To, 1)
			return err
		})
	}
	return workflows, calls
}

func onDBOS(b *testing.B) run {
	b.Helper()
	pool, err := pgxpool.New(b.Context(), server(b)+"&pool_max_conns=64")
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(pool.Close)
	_, err = pool.Exec(b.Context(), `CREATE TABLE IF NOT EXISTS account (id text PRIMARY KEY, balance bigint NOT NULL)`)
	if err != nil {
		b.Fatal(err)
	}

	// The accounts are in the database of the workflows, so that a step and its record are one
	// transaction.
	ctx, err := dbos.NewContext(context.Background(), dbos.Config{AppName: "bench", SystemDBPool: pool, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}

	source, err := dbos.NewDataSource(ctx, pool)
	if err != nil {
		b.Fatal(err)
	}
	add := func(ctx dbos.Context, id string, n int) (int, error) {
		return dbos.RunAsTransaction(ctx, source, func(ctx context.Context, tx dbos.Tx) (balance int, err error) {
			err = tx.QueryRow(ctx, `INSERT INTO account VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET balance = account.balance + $2 RETURNING balance`, id, n).Scan(&balance)
			return balance, err
		})
	}
	move := func(ctx dbos.Context, t transfer) (int, error) {
		if _, err := add(ctx, t.From, -1); err != nil {
			return 0, err
		}
		return add(ctx, t.To, 1)
	}
	dbos.RegisterWorkflow(ctx, move)
	if err := dbos.Launch(ctx); err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { dbos.Shutdown(ctx, time.Second) })
	return func(d time.Duration) float64 {
		return turns.Callers(b, callers, d, func(caller, _ int) error {
			handle, err := dbos.RunWorkflow(ctx, move, draw(caller), dbos.WithWorkflowID(newID()))
			if err != nil {
				return err
			}
			_, err = handle.GetResult()
			return err
		})
	}
}
