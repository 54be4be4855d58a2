//go:build postgres

package postgres_test

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/sharding"
)

// An overdue reminder needs one statement of its own. Loads and appends are shared with other reminders.
func TestStatementsOfOverdueReminders(t *testing.T) {
	slowtest.Skip(t)
	const entities, callers, period = 6400, 64, journal.KeepFor / 2
	// In the first hour of a period, a reminder also looks for a firing in the previous one.
	start := time.Unix(0, 0)
	due := start.Add(time.Since(start).Truncate(period) + period + 24*time.Hour)

	var fired atomic.Int64
	orders := persistence.NewType("order", func(_, pending bool) bool { return pending })
	orders.Shards, orders.SkipReminderScan = 4, true
	place := persistence.Handle(orders, "place", func(bool, struct{}) ([]bool, error) { return []bool{true}, nil },
		func(pending bool) bool { return pending })
	persistence.Remind(orders, func(pending bool) []persistence.Reminder {
		if !pending {
			return nil
		}
		return []persistence.Reminder{{Name: "cancel", Due: due}}
	}, func(context.Context, persistence.Result[bool], persistence.Reminder) ([]bool, error) {
		fired.Add(1)
		return []bool{false}, nil
	})

	name, url := newDatabase(t)
	var ahead atomic.Int64
	run := func(f func(node *holdfast.Node)) {
		store := open(t, postgres.Config{URL: url})
		defer store.Close() //nolint:errcheck // it is no longer used
		now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		node, err := holdfast.Start(environment.With(t.Context(), environment.Dependencies{Now: now}), holdfast.Config{
			Cluster: "shop", Entities: []sharding.Entity{orders}, Journal: store, Logger: slog.New(slog.DiscardHandler),
			Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Shutdown(context.Background()) //nolint:errcheck // the next start would report a failure
		f(node)
	}

	run(func(node *holdfast.Node) {
		ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
		defer cancel()
		var placing sync.WaitGroup
		for caller := range callers {
			placing.Go(func() {
				for i := caller; i < entities; i += callers {
					if _, err := place.Ask(ctx, node, strconv.Itoa(i), struct{}{}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		placing.Wait()
	})

	execSQL(t, "ALTER DATABASE "+name+" SET log_statement = 'all'", "ALTER DATABASE "+name+" SET log_parameter_max_length = 0")
	run(func(*holdfast.Node) {
		before, _ := logged(t)
		ahead.Store(int64(time.Until(due) + time.Hour))
		waittest.Until(t, "all reminders", func() bool { return fired.Load() >= entities })

		after, _ := logged(t)
		each := float64(after-before) / entities
		t.Logf("%.2f statements for each reminder", each)
		if each < 1 || each > 1.3 {
			t.Errorf("got %.2f statements for each reminder, want 1 to 1.3", each)
		}
	})
}
