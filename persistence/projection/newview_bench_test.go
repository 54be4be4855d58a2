//go:build unix

package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

const addToTotal = `INSERT INTO total (entity, balance) VALUES (?, ?) ON CONFLICT (entity) DO UPDATE SET balance = balance + excluded.balance`

// BenchmarkNewView builds a view of 200,000 events of 4,000 accounts, with one row for each account, from a journal in
// SQLite. The events of all accounts are mixed. The target is 8 µs an event on two cores. Three sides take turns: Handle
// with a statement for each event, HandleAll with one for each account, and the statements of Handle without a projection.
//
//	go test -run '^$' -bench NewView -benchtime 3x ./persistence/projection
func BenchmarkNewView(b *testing.B) {
	const events, accounts = 200_000, 4_000
	dir := b.TempDir()
	store := openJournal(b, filepath.Join(dir, "journal.db"))
	l := newLedger(b, store)
	deposit, err := l.typ.EncodeEvents(Deposited{1})
	if err != nil {
		b.Fatal(err)
	}

	for round := range uint64(events / accounts) {
		var batch []journal.Append
		for n := range accounts {
			batch = append(batch, journal.Append{Stream: journal.Stream{Shard: oneShard, ID: account(n)}, Token: l.token, Expected: round, Events: deposit})
		}
		for _, r := range store.Append(b.Context(), batch) {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
	}

	db, err := sqlite.OpenView(b.Context(), filepath.Join(dir, "view.db"))
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // nothing is asked of it any more

	version := 0
	build := func(c projection.Config[Deposited, *sql.Tx]) {
		version++
		c.Name, c.Version, c.Source, c.View = "totals", version, newAccounts(), projection.SQLite(db)
		bound := bind(b, c, store, persistence.BindOptions{})
		for i := range projection.DefaultProcesses {
			defer start(b, bound, process(i, projection.DefaultProcesses, 1)).end(b)
		}
		waittest.Until(b, "the view", func() bool {
			var n int
			return db.QueryRowContext(b.Context(), `SELECT coalesce(sum(events), 0) FROM holdfast_projection WHERE version=?`, version).Scan(&n) == nil && n == events
		})
	}
	sides := []struct {
		name             string
		run              func()
		clock, processor time.Duration
	}{
		{name: "handle", run: func() { build(projection.Config[Deposited, *sql.Tx]{Handle: addEach}) }},
		{name: "all", run: func() { build(projection.Config[Deposited, *sql.Tx]{HandleAll: addSums}) }},
		{name: "bare", run: func() { addBare(b, db, events, accounts) }},
	}
	for b.Loop() {
		for i := range sides {
			side := &sides[i]
			if _, err := db.ExecContext(b.Context(), "DROP TABLE IF EXISTS total; CREATE TABLE total (entity TEXT PRIMARY KEY, balance INTEGER) WITHOUT ROWID"); err != nil {
				b.Fatal(err)
			}
			began, before := time.Now(), processorTime(b)
			side.run()
			side.clock += time.Since(began)
			side.processor += processorTime(b) - before
			var sum int
			if err := db.QueryRowContext(b.Context(), `SELECT sum(balance) FROM total`).Scan(&sum); err != nil || sum != events {
				b.Fatalf("%s: got a sum of %d, %v, want %d", side.name, sum, err, events)
			}
		}
	}

	for _, side := range sides {
		b.ReportMetric(float64(side.clock.Microseconds())/float64(b.N*events), side.name+"-µs/event")
		b.ReportMetric(float64(side.processor.Microseconds())/float64(b.N*events), side.name+"-cpu-µs/event")
	}
	b.ReportMetric(0, "ns/op")
}

func addEach(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
	_, err := tx.ExecContext(ctx, addToTotal, e.Entity, e.Event.Amount)
	return err
}

func addSums(ctx context.Context, tx *sql.Tx, events []projection.Envelope[Deposited]) error {
	sums := map[string]int{}
	for _, e := range events {
		sums[e.Entity] += e.Event.Amount
	}
	for entity, sum := range sums {
		if _, err := tx.ExecContext(ctx, addToTotal, entity, sum); err != nil {
			return err
		}
	}
	return nil
}

// addBare executes the statements of addEach, with a thousand in a transaction. It reads nothing.
func addBare(tb testing.TB, db *sql.DB, events, accounts int) {
	tb.Helper()
	const together = 1_000
	ids := make([]string, accounts)
	for n := range ids {
		ids[n] = account(n)
	}

	for from := 0; from < events; from += together {
		tx, err := db.BeginTx(tb.Context(), nil)
		if err != nil {
			tb.Fatal(err)
		}
		for n := from; n < from+together && err == nil; n++ {
			_, err = tx.ExecContext(tb.Context(), addToTotal, ids[n%accounts], 1)
		}
		if err := errors.Join(err, tx.Commit()); err != nil {
			tb.Fatal(err)
		}
	}
}

// processorTime returns the processor time of this process.
func processorTime(tb testing.TB) time.Duration {
	tb.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
