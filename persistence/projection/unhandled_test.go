package projection_test

import (
	"database/sql"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// Entities keep events by what a projection says, see Bell.Need.
func TestProjectionReportsOldestUnhandledTime(t *testing.T) {
	l, db := memoryRig(t)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)}), l.store, persistence.BindOptions{Services: services.NewWithBell()})
	want := func(what string, slice int, from, to time.Time) {
		t.Helper()
		if got, err := b.Unhandled(t.Context(), slice); err != nil || got.Before(from) || got.After(to) {
			t.Errorf("%s: got %v, %v, want %v to %v", what, got, err, from, to)
		}
	}
	began := time.Now()
	l.deposit(inSlice(3), 1, 2)
	written := time.Now()
	l.deposit(inSlice(3), 3)
	want("a view that never ran", 3, began, written)
	want("a slice without events", 4, written, time.Now().Add(time.Minute))

	run := start(t, b, process(0, 1, 1))
	wantBehind(t, b, 0)
	run.end(t)
	want("a view that has all", 3, written, time.Now().Add(time.Minute))
	stopped := time.Now()
	l.deposit(inSlice(3), 4)
	written = time.Now()
	l.deposit(inSlice(3), 5)
	want("a view that stands", 3, stopped, written)
}
