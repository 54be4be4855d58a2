package projection_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/projectiontest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// openSQLite opens a new database.
func openSQLite(tb testing.TB) *sql.DB {
	tb.Helper()
	return openFile(tb, filepath.Join(tb.TempDir(), "view.db"))
}

func openFile(tb testing.TB, path string) *sql.DB {
	tb.Helper()
	db, err := sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(15000)&_pragma=journal_mode(WAL)&_pragma=synchronous(NORMAL)")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := db.Close(); err != nil {
			tb.Error(err)
		}
	})
	return db
}

func TestSQLiteViewKeepsContract(t *testing.T) {
	projectiontest.Run(t, func(t *testing.T) projection.View[*sql.Tx] { return projection.SQLite(openSQLite(t)) })
}

func TestIdempotentViewContract(t *testing.T) {
	projectiontest.Run(t, func(*testing.T) projection.View[projection.NoTx] { return projection.Idempotent(memory.New()) })
}

// TestPositionsContinueInNextStream has streams that are full after one row and after
// three.
func TestPositionsContinueInNextStream(t *testing.T) {
	for _, rows := range []uint64{1, 3} {
		projectiontest.Run(t, func(*testing.T) projection.View[projection.NoTx] {
			return projection.IdempotentInStreams(memory.New(), rows)
		})
	}
}

// slowAppends delays each append.
type slowAppends struct {
	journal.Journal

	delay time.Duration
}

func (s slowAppends) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	time.Sleep(s.delay)
	return s.Journal.Append(ctx, batch)
}

// Each attempt to switch fences the others. One of them must still finish if the store is slow.
func TestConcurrentSwitchesOnSlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := projection.Idempotent(slowAppends{memory.New(), 2 * time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				if got, err := view.Switch(ctx, "totals", 1); got != 1 || err != nil {
					t.Errorf("got version %d and error %v, want 1", got, err)
				}
			})
			time.Sleep(time.Second / 4)
		}
		wg.Wait()
	})
}
