//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// updater claims a slice with a new view, and returns a function that runs f in a transaction of that view.
func updater(t *testing.T, db *sql.DB, slice int, f func(context.Context, *sql.Tx) error) func(context.Context) error {
	view, key := projection.PostgreSQL(db), projection.Key{Name: "pool", Version: 1, Slice: slice}
	row, err := view.Claim(t.Context(), key, 1, 1, "n")
	if err != nil {
		t.Fatal(err)
	}
	return func(ctx context.Context) error {
		return view.Update(ctx, key, row.Token, row.Position, row.Position, f)
	}
}

// The limit applies to all views of a pool together, and does not apply to an unlimited pool.
func TestBlockedViewsLeaveConnections(t *testing.T) {
	const views = 12
	for size, want := range map[int]int{2: 1, 10: 7, 0: views} {
		t.Run(fmt.Sprint("pool of ", size), func(t *testing.T) {
			db, unblock := viewDB(t), make(chan struct{})
			db.SetMaxOpenConns(size)
			var updates []func(context.Context) error
			for slice := range views {
				updates = append(updates, updater(t, db, slice, func(context.Context, *sql.Tx) error {
					<-unblock
					return nil
				}))
			}

			var running sync.WaitGroup
			defer running.Wait()
			defer close(unblock)
			for _, update := range updates {
				running.Go(func() {
					if err := update(t.Context()); err != nil {
						t.Error(err)
					}
				})
			}

			waittest.Until(t, "the views to block", func() bool { return db.Stats().InUse >= want })
			ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
			defer cancel()
			if _, err := projection.PostgreSQL(db).Active(ctx, "pool"); err != nil {
				t.Errorf("a query next to the views: %v", err)
			}
			if got := db.Stats().InUse; got != want {
				t.Errorf("the views use %d connections, want %d", got, want)
			}
		})
	}
}

func TestBlockedViewDoesNotStopOthers(t *testing.T) {
	db, unblock := viewDB(t), make(chan struct{})
	db.SetMaxOpenConns(8)
	var running sync.WaitGroup
	defer running.Wait()
	defer close(unblock)

	for slice := range 6 {
		update := updater(t, db, slice, func(context.Context, *sql.Tx) error {
			<-unblock
			return nil
		})
		running.Go(func() {
			if err := update(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}

	waittest.Until(t, "the view to block", func() bool { return db.Stats().InUse >= 6 })
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	view, key := projection.PostgreSQL(db), projection.Key{Name: "other", Version: 1}
	row, err := view.Claim(ctx, key, 1, 1, "n")
	if err != nil {
		t.Fatal(err)
	}
	if err := view.Update(ctx, key, row.Token, row.Position, row.Position, nil); err != nil {
		t.Error(err)
	}
}

func TestViewWithOneConnection(t *testing.T) {
	l := newLines(t, freshSchema(t))
	l.db.SetMaxOpenConns(1)
	_, stop := l.follow()
	defer stop()
	for i := range 100 {
		l.add(fmt.Sprint("e", i), time.Now(), false)
	}
	l.await(100)
}

// Neither a handler that ignores its canceled context nor a canceled wait keeps a share of the pool.
func TestCanceledViewFreesItsShare(t *testing.T) {
	db, entered, unblock := viewDB(t), make(chan struct{}), make(chan struct{})
	db.SetMaxOpenConns(2)
	healthy := updater(t, db, 0, nil)
	hanging := updater(t, db, 1, func(context.Context, *sql.Tx) error {
		close(entered)
		<-unblock
		return nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer close(unblock)

	running.Go(func() {
		if hanging(ctx) == nil {
			t.Error("a canceled transaction was committed")
		}
	})
	<-entered
	short, stop := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer stop()
	if healthy(short) == nil {
		t.Error("a second transaction got the last connection")
	}

	cancel()
	long, stop := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer stop()
	if err := healthy(long); err != nil {
		t.Error(err)
	}
}
