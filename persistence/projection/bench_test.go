package projection_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// BenchmarkProjection takes 20,000 events of 500 accounts into a view in SQLite,
// one row written for each, and compares with reading them by Tail alone, and
// with writing the same rows in the same batches without a projection.
//
//	go test -run '^$' -bench Projection -benchtime 3x ./persistence/projection
func BenchmarkProjection(b *testing.B) {
	const events, accounts = 20_000, 500
	store := openJournal(b, filepath.Join(b.TempDir(), "journal.db"))
	l := newLedger(b, store)
	for n := range accounts {
		l.deposit(account(n), make([]int, events/accounts)...)
	}

	const insert = `INSERT INTO line (entity, seq, amount) VALUES (?, ?, ?)`
	view := func() *sql.DB {
		db := openFile(b, filepath.Join(b.TempDir(), "view.db"))
		execute(b, db, `CREATE TABLE line (entity TEXT, seq INTEGER, amount INTEGER, PRIMARY KEY (entity, seq)) WITHOUT ROWID`)
		return db
	}
	tail := func() (out []journal.Tailed) {
		for slice := range journal.Slices {
			for at, more := journal.Offset(""), true; more; {
				page, err := store.Tail(b.Context(), journal.Slice{Type: "account", Index: slice}, at, projection.DefaultBatch)
				if err != nil {
					b.Fatal(err)
				}
				out = append(out, page.Events...)
				at, more = page.Next, page.More
			}
		}
		return out
	}
	var tailed, written, projected time.Duration
	for b.Loop() {
		began := time.Now()
		all := tail()
		tailed += time.Since(began)
		if len(all) != events {
			b.Fatalf("got %d events, want %d", len(all), events)
		}

		db := view()
		began = time.Now()
		for start := 0; start < len(all); start += projection.DefaultBatch {
			tx, err := db.BeginTx(b.Context(), nil)
			if err != nil {
				b.Fatal(err)
			}
			for _, e := range all[start:min(start+projection.DefaultBatch, len(all))] {
				if _, err := tx.ExecContext(b.Context(), insert, e.ID, int64(e.Seq), 1); err != nil {
					b.Fatal(err)
				}
			}
			if err := tx.Commit(); err != nil {
				b.Fatal(err)
			}
		}

		written += time.Since(began)

		db = view()
		bound := bind(b, projection.Config[Deposited, *sql.Tx]{
			Name: "lines", Source: newAccounts(), View: projection.SQLite(db),
			Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
				_, err := tx.ExecContext(ctx, insert, e.Entity, int64(e.Seq), e.Event.Amount)
				return err
			},
		}, store, persistence.BindOptions{})
		began = time.Now()
		r := start(b, bound, process(0, 1, 1))
		waittest.Until(b, "the view", func() bool {
			var n int
			return db.QueryRowContext(b.Context(), `SELECT coalesce(sum(events), 0) FROM holdfast_projection`).Scan(&n) == nil && n == events
		})
		projected += time.Since(began)
		r.end(b)
	}

	b.ReportMetric(float64(b.N*events)/projected.Seconds(), "events/s")
	b.ReportMetric(tailed.Seconds()/projected.Seconds(), "of-tail")
	b.ReportMetric(written.Seconds()/projected.Seconds(), "of-writes")
	b.ReportMetric(0, "ns/op")
}
