package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

func TestLaggingSliceUsesLargerTransactions(t *testing.T) {
	l, db := memoryRig(t)
	id := inSlice(3)
	for range 20 {
		l.deposit(id, make([]int, 400)...)
	}

	for _, tt := range []struct {
		name         string
		batch        int
		least, most  uint64
		version, all int
	}{
		{"by default", 0, projection.DefaultBatch + 1, journal.MaxPage, 1, 8000},
		{"with a batch", 100, 100, 100, 2, 8000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sizes := make(chan uint64, tt.all)
			before := uint64(0)
			c := fast(projection.Config[Deposited, *sql.Tx]{
				View: projection.SQLite(db), Version: tt.version, Batch: tt.batch, Processes: 1,
				Handle: func(context.Context, *sql.Tx, projection.Envelope[Deposited]) error { return nil },
				Observe: func(s projection.SliceStats) {
					if s.Slice == 3 && s.Events > before {
						sizes <- s.Events - before
						before = s.Events
					}
				},
			})
			start(t, bind(t, c, l.store, persistence.BindOptions{}), process(0, 1, 1))
			largest := uint64(0)
			for sum := 0; sum < tt.all; {
				size := <-sizes
				largest = max(largest, size)
				sum += int(size)
			}

			if largest < tt.least || largest > tt.most {
				t.Errorf("got a transaction of %d events, want %d to %d", largest, tt.least, tt.most)
			}
		})
	}
}

// allTotals is addTotal for a handler of many events.
func allTotals(ctx context.Context, tx *sql.Tx, events []projection.Envelope[Deposited]) error {
	for _, e := range events {
		if err := addTotal(ctx, tx, e); err != nil {
			return err
		}
	}
	return nil
}

func TestEachEventHasItsEffectOnceIfManyAreHandledTogether(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	var on atomic.Bool
	var calls, failures atomic.Int64
	eachOnce(t, l, db, projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), HandleAll: func(ctx context.Context, tx *sql.Tx, events []projection.Envelope[Deposited]) error {
			err := allTotals(ctx, tx, events)
			if on.Load() && calls.Add(1)%5 == 0 {
				failures.Add(1)
				return errAway
			}
			return err
		},
	}, &on, &failures)
}

func TestFailingEventInBatchIsFound(t *testing.T) {
	l, db := memoryRig(t)
	id := inSlice(17)
	l.deposit(id, make([]int, 90)...)
	l.deposit(id, 666)
	l.deposit(id, make([]int, 90)...)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), HandleAll: func(ctx context.Context, tx *sql.Tx, events []projection.Envelope[Deposited]) error {
			for _, e := range events {
				if e.Event.Amount == 666 {
					panic("no number of the beast")
				}
			}
			if len(events) == 0 {
				return errors.New("got no event")
			}
			return allTotals(ctx, tx, events)
		},
	}), l.store, persistence.BindOptions{})
	start(t, b, process(0, 1, 1))
	var s projection.Status
	waittest.Until(t, "the report", func() bool { s, _ = b.Status(t.Context()); return len(s.Stuck()) == 1 })
	if got := s.Stuck()[0].Stuck.Seq; got != 91 {
		t.Errorf("got stuck at event %d, want 91", got)
	}

	var events int
	if err := db.QueryRowContext(t.Context(), `SELECT events FROM total WHERE entity = ?`, id).Scan(&events); err != nil || events != 90 {
		t.Errorf("got %d events before it in the view, %v, want 90", events, err)
	}
}
