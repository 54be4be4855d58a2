//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	transferAccounts = 1000
	// busyAccount is declared with persistence.Busy, and plainAccount is not. Both sort in the middle.
	busyAccount, plainAccount = 500, 501
)

// transfer moves one unit of money, once for each key.
type transfer struct{ Key, From, To string }

// BenchmarkTransfers compares persistence.Transact with a PostgreSQL transaction that locks both rows, and with a
// workflow. Three nodes, or the database's clients, run in this process. Every transfer has an idempotency key.
//
// The targets for 64 callers are 1.2 times PostgreSQL's rate across all accounts, 4 times its rate into a busy
// account, and 3.5 times the rate of the workflow.
func BenchmarkTransfers(b *testing.B) {
	_, url := newDatabase(b)
	transact, viaWorkflow := startTransferNodes(b, url)
	ways := []func(transfer) error{transact, lockingTransfers(b, url), viaWorkflow}
	names := []string{"Transact", "PostgreSQL", "workflow"}
	var sides []turns.Side
	for _, load := range []struct {
		name              string
		callers, to, ways int
	}{
		{"all accounts", 64, -1, 3},
		{"busy account", 64, busyAccount, 2},
		{"undeclared account", 64, plainAccount, 2},
		{"one caller", 1, -1, 2},
	} {
		first := len(sides)
		for i, way := range ways[:load.ways] {
			sides = append(sides, turns.Side{Name: load.name + ", " + names[i], Of: first, Run: func(d time.Duration) float64 {
				return turns.Callers(b, load.callers, d, func(int, int) error { return way(randomTransfer(load.to)) })
			}})
		}
	}

	turns.Callers(b, 64, time.Second, func(int, int) error { return transact(randomTransfer(-1)) }) // loads the accounts
	database := turns.Processor(int(session(b).PgConn().PID()))
	for b.Loop() {
		o := turns.Compare(b, turns.Pace{Rounds: 3, Turn: 2500 * time.Millisecond, CPU: database}, sides...)
		for n, s := range sides {
			name := strings.NewReplacer(", ", "-", " ", "-").Replace(s.Name)
			b.ReportMetric(o.Rate[n], name+"/s")
			if s.Of != n {
				b.ReportMetric(1/o.Ratio[n], "Transact-by-"+name)
			}
		}
	}
	b.ReportMetric(0, "ns/op") // an iteration is a whole comparison
}

// randomTransfer returns a transfer to the given account, or to a random one if to is negative.
func randomTransfer(to int) transfer {
	if to < 0 {
		to = rand.IntN(transferAccounts)
	}
	from := (to + 1 + rand.IntN(transferAccounts-1)) % transferAccounts
	return transfer{fmt.Sprint("key-", bankKeys.Add(1)), strconv.Itoa(from), strconv.Itoa(to)}
}

func startTransferNodes(b *testing.B, url string) (transact, viaWorkflow func(transfer) error) {
	type moved struct{ Amount int64 }
	accounts := persistence.NewType("account", func(balance int64, e moved) int64 { return balance + e.Amount })
	move := persistence.Handle(accounts, "move", func(balance int64, e moved) ([]moved, error) {
		if balance+e.Amount < -1e9 {
			return nil, sharding.Reject("overdrawn")
		}
		return []moved{e}, nil
	}, func(balance int64) int64 { return balance })
	persistence.Busy(accounts, func(id string) bool { return id == strconv.Itoa(busyAccount) })
	transfers := workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t transfer) (int64, error) {
		left, err := move.Ask(ctx, w, t.From, moved{-1})
		if err == nil {
			_, err = move.Ask(ctx, w, t.To, moved{1})
		}
		return left, err
	})
	accounts.Shards, transfers.Shards = 100, 100

	ports := porttest.Ports(b, bankProcesses)
	var addrs []string
	for _, port := range ports {
		addrs = append(addrs, net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	}

	discovery, err := static.Parse(addrs...)
	if err != nil {
		b.Fatal(err)
	}
	ctx, nodes := b.Context(), make([]*holdfast.Node, len(ports))
	var starting sync.WaitGroup
	for i, port := range ports {
		starting.Go(func() {
			node, err := holdfast.Start(ctx, holdfast.Config{
				Cluster: "bank", Entities: []sharding.Entity{accounts, transfers}, Logger: slog.New(slog.DiscardHandler),
				OpenJournal: func(ctx context.Context) (journal.Journal, error) {
					return postgres.Open(ctx, postgres.Config{URL: url})
				},
				Host: "127.0.0.1", BindHost: "127.0.0.1", ClusterPort: -1, ManagementPort: port, Discovery: discovery,
				Bootstrap: bootstrap.Settings{RequiredContactPoints: len(ports), StableMargin: 100 * time.Millisecond},
			})
			if err != nil {
				b.Error(err)
				return
			}
			nodes[i] = node
			b.Cleanup(func() { _ = node.Shutdown(context.WithoutCancel(ctx)) })
		})
	}

	starting.Wait()
	if b.Failed() {
		b.FailNow()
	}
	transact = func(t transfer) error {
		var left int64
		return persistence.Transact(sharding.CommandID(ctx, t.Key), nodes[rand.IntN(len(nodes))], move.On(t.From, moved{-1}, &left), move.On(t.To, moved{1}, nil))
	}
	return transact, func(t transfer) error {
		_, err := transfers.Run(ctx, nodes[rand.IntN(len(nodes))], t.Key, t)
		return err
	}
}

// lockingTransfers returns a transfer that takes two round trips: one to lock and read both rows, and one to write
// and commit. Like Transact, it decides in Go and stores an entry for each account.
func lockingTransfers(b *testing.B, url string) func(transfer) error {
	ctx := b.Context()
	pool, err := pgxpool.New(ctx, url+"&pool_max_conns=32")
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(pool.Close)
	_, err = pool.Exec(ctx, fmt.Sprintf(`
		CREATE TABLE account (no text PRIMARY KEY, balance bigint NOT NULL) WITH (fillfactor = 70);
		CREATE TABLE entry (account text, key text, amount bigint, balance bigint, at timestamptz DEFAULT now(), PRIMARY KEY (account, key));
		INSERT INTO account SELECT i::text, 0 FROM generate_series(0, %d) i;
		ANALYZE account`, transferAccounts-1))
	if err != nil {
		b.Fatal(err)
	}

	return func(t transfer) error {
		return pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
			balances, read, write := map[string]int64{}, &pgx.Batch{}, &pgx.Batch{}
			read.Queue("BEGIN")
			read.Queue("SELECT no, balance FROM account WHERE no IN ($1, $2) ORDER BY no FOR UPDATE", t.From, t.To).Query(func(rows pgx.Rows) error {
				var no string
				var balance int64
				_, err := pgx.ForEachRow(rows, []any{&no, &balance}, func() error { balances[no] = balance; return nil })
				return err
			})
			if err := conn.SendBatch(ctx, read).Close(); err != nil {
				return err
			}

			from, to := balances[t.From]-1, balances[t.To]+1
			write.Queue("UPDATE account SET balance = CASE no WHEN $1 THEN $2::int8 ELSE $4::int8 END WHERE no IN ($1, $3)", t.From, from, t.To, to)
			write.Queue("INSERT INTO entry (account, key, amount, balance) VALUES ($1, $5, -1, $2), ($3, $5, 1, $4)", t.From, from, t.To, to, t.Key)
			write.Queue("COMMIT")
			return conn.SendBatch(ctx, write).Close()
		})
	}
}
