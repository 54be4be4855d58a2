//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// Concurrent transactions lock the rows of the totals in different orders. If they did not take turns, the build would
// have hundreds of deadlocks.
func TestViewOfTotalsStopsDeadlocking(t *testing.T) {
	slowtest.Skip(t)
	const events, products, mostDeadlocks = 5_000, 100, 50
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, url := newDatabase(t)
	store := open(t, postgres.Config{URL: url})
	defer store.Close() //nolint:errcheck // it is no longer used
	db, err := postgres.OpenView(postgres.Config{URL: url})
	check(db, err)
	defer db.Close() //nolint:errcheck // it is no longer used

	orders := persistence.NewType("account", func(n, _ int) int { return n + 1 })
	random, token := rand.New(rand.NewPCG(1, 2)), claimed(t, store, 1)
	batch, want := make([]journal.Append, events), 0
	for i := range batch {
		product := random.IntN(products)
		want += product
		batch[i] = adding(token, fmt.Sprint("order-", i), 0)
		batch[i].Events, err = orders.EncodeEvents(product)
		check(nil, err)
	}
	for _, r := range store.Append(t.Context(), batch) {
		check(nil, r.Err)
	}

	var deadlocks atomic.Int64
	view, err := projection.New(projection.Config[int, *sql.Tx]{
		Name: "sales", Source: orders, View: projection.PostgreSQL(db),
		Schema: []string{`CREATE TABLE sales (product BIGINT PRIMARY KEY, n BIGINT)`},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
			_, err := tx.ExecContext(ctx,
				`INSERT INTO sales VALUES ($1, 1) ON CONFLICT (product) DO UPDATE SET n = sales.n + 1`, e.Event)
			if failure, ok := errors.AsType[*pgconn.PgError](err); ok && failure.Code == "40P01" {
				deadlocks.Add(1)
			}
			return err
		},
	}).Bind(store, persistence.BindOptions{})
	check(view, err)

	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- view.Run(ctx, daemon.Process{Count: 1, Generation: 1, Epoch: 1, Node: "n"}) }()
	var count, sum int
	waittest.Until(t, "all events in the view", func() bool {
		err := db.QueryRowContext(ctx, `SELECT sum(n)::int8, sum(n * product)::int8 FROM sales`).Scan(&count, &sum)
		return (err == nil && count >= events) || deadlocks.Load() > mostDeadlocks
	})
	stop()
	check(nil, <-stopped)

	if count != events || sum != want {
		t.Errorf("got %d events with the sum %d after %d deadlocks, want %d and %d", count, sum, deadlocks.Load(), events, want)
	}
	t.Logf("%d deadlocks", deadlocks.Load())
}
