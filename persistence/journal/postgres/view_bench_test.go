//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// BenchmarkNewView builds a view with a row for each of 50,000 events of 5,000 accounts, with Handle and with HandleAll.
// It compares them with one INSERT that copies the same rows from the journal's table. The target for Handle is 5 times
// as long.
func BenchmarkNewView(b *testing.B) {
	const events, accounts = 50_000, 5_000
	schema := freshSchema(b)
	s := open(b, postgres.Config{Schema: schema})
	defer s.Close() //nolint:errcheck // nothing is asked of it any more
	db := viewDB(b)
	typ := persistence.NewType("account", func(sum int, e credited) int { return sum + e.Amount })
	credit, err := typ.EncodeEvents(credited{1})
	if err != nil {
		b.Fatal(err)
	}

	token := claimed(b, s, 1)
	for round := range uint64(events / accounts) {
		var batch []journal.Append
		for n := range accounts {
			a := adding(token, fmt.Sprint("acc-", n), round)
			a.Events = credit
			batch = append(batch, a)
		}
		for _, r := range s.Append(b.Context(), batch) {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
	}

	tables := []string{"DROP TABLE IF EXISTS line", "CREATE TABLE line (account TEXT, seq BIGINT, amount BIGINT, PRIMARY KEY (account, seq))"}
	version := 0
	build := func(c projection.Config[credited, *sql.Tx]) time.Duration {
		version++
		c.Name, c.Version, c.Source, c.View = "lines", version, typ, projection.PostgreSQL(db)
		c.Schema = tables
		bound, err := projection.New(c).Bind(s, persistence.BindOptions{})
		if err != nil {
			b.Fatal(err)
		}

		ctx, stop := context.WithCancel(b.Context())
		ended := make(chan error)
		began := time.Now()
		go func() { ended <- bound.Run(ctx, daemon.Process{Count: 1, Generation: 1, Epoch: 1, Node: "n"}) }()
		waittest.Until(b, "the view", func() bool {
			var n int
			return db.QueryRowContext(b.Context(), `SELECT coalesce(sum(events), 0) FROM holdfast_projection WHERE version = $1`, version).Scan(&n) == nil && n == events
		})
		took := time.Since(began)
		stop()
		if err := <-ended; err != nil {
			b.Fatal(err)
		}

		var sum int
		if err := db.QueryRowContext(b.Context(), `SELECT sum(amount) FROM line`).Scan(&sum); err != nil || sum != events {
			b.Fatalf("got a sum of %d, %v, want %d", sum, err, events)
		}
		return took
	}
	insert := func() time.Duration {
		if _, err := db.ExecContext(b.Context(), strings.Join(tables, ";")); err != nil {
			b.Fatal(err)
		}

		began := time.Now()
		_, err := db.ExecContext(b.Context(),
			"INSERT INTO line SELECT pid, seq, (convert_from(payload, 'UTF8')::json ->> 'Amount')::int8 FROM "+quoted(schema, "events"))
		if err != nil {
			b.Fatal(err)
		}
		return time.Since(began)
	}

	var inserts, one, all time.Duration
	for b.Loop() {
		inserts += insert()
		one += build(projection.Config[credited, *sql.Tx]{Handle: func(ctx context.Context, tx *sql.Tx, e lineEvent) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO line VALUES ($1, $2, $3)`, e.Entity, e.Seq, e.Event.Amount)
			return err
		}})
		all += build(projection.Config[credited, *sql.Tx]{HandleAll: func(ctx context.Context, tx *sql.Tx, events []lineEvent) error {
			accounts, seqs, amounts := make([]string, len(events)), make([]uint64, len(events)), make([]int, len(events))
			for i, e := range events {
				accounts[i], seqs[i], amounts[i] = e.Entity, e.Seq, e.Event.Amount
			}
			_, err := tx.ExecContext(ctx, `INSERT INTO line SELECT * FROM unnest($1::text[], $2::int8[], $3::int8[])`, accounts, seqs, amounts)
			return err
		}})
	}

	b.ReportMetric(float64(one.Microseconds())/float64(b.N*events), "µs/event")
	b.ReportMetric(one.Seconds()/inserts.Seconds(), "Handle-by-INSERT")
	b.ReportMetric(all.Seconds()/inserts.Seconds(), "HandleAll-by-INSERT")
	b.ReportMetric(0, "ns/op")
}
