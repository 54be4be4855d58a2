//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// BenchmarkNewView builds views of 20,000 events of 2,000 accounts, with one statement for each event, and with one for
// all events of a transaction. The target is 3 x as many.
func BenchmarkNewView(b *testing.B) {
	const events, accounts = 20_000, 2_000
	s := open(b, postgres.Config{Schema: freshSchema(b)})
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

	version := 0
	build := func(c projection.Config[credited, *sql.Tx]) time.Duration {
		version++
		c.Name, c.Version, c.Source, c.View = "totals", version, typ, projection.PostgreSQL(db)
		c.Schema = []string{"DROP TABLE IF EXISTS total", "CREATE TABLE total (account TEXT PRIMARY KEY, sum BIGINT NOT NULL)"}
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
		if err := db.QueryRowContext(b.Context(), `SELECT sum(sum) FROM total`).Scan(&sum); err != nil || sum != events {
			b.Fatalf("got a sum of %d, %v, want %d", sum, err, events)
		}
		return took
	}
	var one, all time.Duration
	for b.Loop() {
		one += build(projection.Config[credited, *sql.Tx]{Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[credited]) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO total VALUES ($1, $2) ON CONFLICT (account) DO UPDATE SET sum = total.sum + excluded.sum`, e.Entity, e.Event.Amount)
			return err
		}})
		all += build(projection.Config[credited, *sql.Tx]{HandleAll: func(ctx context.Context, tx *sql.Tx, events []projection.Envelope[credited]) error {
			accounts, amounts := make([]string, len(events)), make([]int, len(events))
			for i, e := range events {
				accounts[i], amounts[i] = e.Entity, e.Event.Amount
			}
			_, err := tx.ExecContext(ctx, `INSERT INTO total SELECT account, sum(amount) FROM unnest($1::text[], $2::bigint[]) AS e(account, amount) GROUP BY account
				ON CONFLICT (account) DO UPDATE SET sum = total.sum + excluded.sum`, accounts, amounts)
			return err
		}})
	}

	b.ReportMetric(float64(one.Microseconds())/float64(b.N*events), "µs/event")
	b.ReportMetric(float64(all.Microseconds())/float64(b.N*events), "µs/event-together")
	b.ReportMetric(one.Seconds()/all.Seconds(), "together-by-one")
	b.ReportMetric(0, "ns/op")
}
