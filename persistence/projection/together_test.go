package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// looked counts what a projection asks its journal.
type looked struct {
	journal.Journal

	one, all atomic.Int64
}

func (l *looked) Tail(ctx context.Context, s journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	l.one.Add(1)
	return l.Journal.Tail(ctx, s, after, limit)
}

func (l *looked) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	if len(after) == journal.Slices {
		l.all.Add(1)
	}
	return journal.TailSlices(ctx, l.Journal, entityType, after, limit)
}

func TestSlicesAtTheirEndAreReadInOneLook(t *testing.T) {
	l, db := memoryRig(t)
	store := &looked{Journal: l.store}
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)}), store, persistence.BindOptions{})
	for n := range 64 {
		l.deposit(inSlice(n), 1)
	}

	start(t, b, process(0, 1, 1))
	waittest.Until(t, "a look at all slices", func() bool { return store.all.Load() > 0 })
	one := store.one.Load()
	has := func(want int) func() bool {
		return func() bool {
			var n int
			return db.QueryRowContext(t.Context(), `SELECT sum(events) FROM total`).Scan(&n) == nil && n == want
		}
	}
	for n := range 64 {
		l.deposit(inSlice(n), 1)
	}

	waittest.Until(t, "the events in the view", has(128))
	l.wantTotals(db)
	if got := store.one.Load(); got != one {
		t.Errorf("got %d looks at one slice, want none any more", got-one)
	}
}

// TestFailingSliceLeavesSharedTransaction, with which it was followed until then.
func TestFailingSliceLeavesSharedTransaction(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if e.Event.Amount == 666 {
				return errors.New("no number of the beast")
			}
			return addTotal(ctx, tx, e)
		},
	}), l.store, persistence.BindOptions{})
	start(t, b, process(0, 1, 1))
	wantBehind(t, b, 0)
	for round := range 3 {
		for n := range 64 {
			if amount := 1; n != 17 || round == 0 {
				if n == 17 {
					amount = 666
				}
				l.deposit(inSlice(n), amount)
			}
		}
		wantBehind(t, b, 1)
	}

	var s projection.Status
	waittest.Until(t, "the report", func() bool { s, _ = b.Status(t.Context()); return len(s.Stuck()) == 1 })
	if got := s.Stuck()[0]; got.Key.Slice != 17 || got.Stuck.Seq != 1 {
		t.Errorf("got %v, want the first event of slice 17", got)
	}
	if err := b.Skip(t.Context(), 17, s.Stuck()[0].Stuck.ID()); err != nil {
		t.Fatal(err)
	}

	wantBehind(t, b, 0)
	delete(l.seqs, inSlice(17))
	l.wantTotals(db)
}

// restless is a journal that has a new event whenever a slice is looked at.
type restless struct {
	journal.Journal

	l    *ledger
	on   atomic.Bool
	mu   sync.Mutex
	seqs [journal.Slices]uint64
}

func (r *restless) Tail(ctx context.Context, s journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	if err := r.happen(ctx, s.Index); err != nil {
		return journal.TailPage{}, err
	}
	return r.Journal.Tail(ctx, s, after, limit)
}

func (r *restless) happen(ctx context.Context, slice int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.on.Load() {
		return nil
	}

	events, err := r.l.typ.EncodeEvents(Deposited{1})
	if err != nil {
		return err
	}
	res := r.Append(ctx, []journal.Append{{
		Stream: journal.Stream{Shard: oneShard, ID: inSlice(slice)}, Token: r.l.token, Expected: r.seqs[slice], Events: events,
	}})
	if res[0].Err != nil {
		return fmt.Errorf("append to slice %d: %w", slice, res[0].Err)
	}
	r.seqs[slice] = res[0].Seq
	return nil
}

func TestVersionActivatesUnderContinuousWrites(t *testing.T) {
	l, db := memoryRig(t)
	view := projection.SQLite(db)
	store := &restless{Journal: l.store, l: l}
	store.on.Store(true)
	start(t, bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: view}), store, persistence.BindOptions{}), process(0, 1, 1))
	waittest.Until(t, "version 1", func() bool { return active(t, view) == 1 })
	store.on.Store(false)
}
