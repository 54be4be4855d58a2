package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// moveJournal copies the ledger's store into a new SQLite file, and returns a process of the next generation.
func (l *ledger) moveJournal() daemon.Process {
	l.t.Helper()
	from := l.store
	row, err := from.ReadClaim(l.t.Context(), "bank")
	if err == nil {
		_, _, err = from.SwapClaim(l.t.Context(), "bank", row.Version, journal.Claim{Generation: l.token.Generation})
	}
	if err != nil {
		l.t.Fatal(err)
	}

	to := openJournal(l.t, filepath.Join(l.t.TempDir(), "copy.db"))
	if _, err := archive.Copy(l.t.Context(), from, to, archive.Options{}); err != nil {
		l.t.Fatal(err)
	}
	p := process(0, 1, 1)
	p.Generation = l.token.Generation + 2
	if l.token, err = to.Claim(l.t.Context(), oneShard, p.Generation, 1, "writer"); err != nil {
		l.t.Fatal(err)
	}
	l.store = to
	return p
}

// depositAll deposits into 150 accounts, in the opposite of the order in which a copy writes them.
func (l *ledger) depositAll(amounts ...int) {
	for n := 150; n > 0; n-- {
		l.deposit(account(n), amounts...)
	}
}

// totals binds the view of addTotal to the ledger's current store.
func (l *ledger) totals(db *sql.DB, c projection.Config[Deposited, *sql.Tx]) *projection.Bound[Deposited, *sql.Tx] {
	c.View = projection.SQLite(db)
	return bind(l.t, fast(c), l.store, persistence.BindOptions{})
}

// awaitEvents waits until a view has consumed n events and has none left.
func awaitEvents[Tx any](t *testing.T, b *projection.Bound[Deposited, Tx], p daemon.Process, n uint64) projection.Status {
	t.Helper()
	var s projection.Status
	waittest.Until(t, "the events", func() bool {
		var err error
		s, err = b.Status(t.Context()) // fails while offsets belong to another store
		var got uint64
		for i := range s.Slices {
			if s.Slices[i].Token.Generation == p.Generation {
				got += s.Slices[i].Events
			}
		}
		behind, _, _ := s.Behind()
		return err == nil && got >= n && behind == 0 && !s.Building()
	})
	return s
}

// A copy changes the order of events. The view must get each event once, whether or not it was up to date.
func TestViewAfterJournalCopy(t *testing.T) {
	slowtest.Skip(t)
	for name, unhandled := range map[string][]int{"up to date": nil, "behind": {3, 4}} {
		t.Run(name, func(t *testing.T) {
			l, db := memoryRig(t)
			l.depositAll(1, 2)
			b := l.totals(db, projection.Config[Deposited, *sql.Tx]{})
			run := start(t, b, process(0, 1, 1))
			awaitEvents(t, b, process(0, 1, 1), 300)
			run.end(t)
			if unhandled != nil {
				l.depositAll(unhandled...)
			}

			p := l.moveJournal()
			l.depositAll(5)

			// The first owner stops in the middle of the imported events.
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			calls := 0
			err := l.totals(db, projection.Config[Deposited, *sql.Tx]{Batch: 1, Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
				calls++
				if calls == 100 {
					stop()
				}
				return addTotal(ctx, tx, e)
			}}).Run(ctx, p)
			if err != nil {
				t.Fatal(err)
			}

			b = l.totals(db, projection.Config[Deposited, *sql.Tx]{})
			start(t, b, p)
			if s := awaitEvents(t, b, p, uint64(150*(3+len(unhandled)))); s.Defect != "" {
				t.Errorf("got defect %q, want none", s.Defect)
			}
			l.wantTotals(db)
		})
	}
}

// If the source's cluster forms again during a move, the imported events have an older generation than the source.
// A view must still recognize which store its position belongs to.
func TestViewAfterMoveWithRestart(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	from := l.store
	to := openJournal(t, filepath.Join(t.TempDir(), "moved.db"))
	p := process(0, 1, 1)
	claim := func(generation uint64) {
		t.Helper()
		var err error
		p.Generation = generation
		if l.token, err = l.store.Claim(t.Context(), oneShard, generation, 1, "writer"); err != nil {
			t.Fatal(err)
		}
	}
	move := func(live bool) {
		t.Helper()
		row, err := from.ReadClaim(t.Context(), "bank")
		if err == nil {
			_, _, err = from.SwapClaim(t.Context(), "bank", row.Version, journal.Claim{Generation: l.token.Generation})
		}
		if err == nil {
			_, err = archive.Move(t.Context(), from, to, archive.MoveOptions{Live: live})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	catchUp := func(db *sql.DB, events uint64) {
		t.Helper()
		b := l.totals(db, projection.Config[Deposited, *sql.Tx]{})
		run := start(t, b, p)
		if s := awaitEvents(t, b, p, events); s.Defect != "" {
			t.Errorf("got defect %q, want none", s.Defect)
		}
		run.end(t)
		l.wantTotals(db)
	}
	l.depositAll(1)
	move(true)
	claim(uint64(time.Now().UnixMilli()))
	l.depositAll(2)
	catchUp(db, 300)
	l.depositAll(3)
	move(false)
	l.store = to
	claim(p.Generation + 2)
	catchUp(db, 450)

	// A new view stops in the middle of the imported events, which are not ordered by time.
	_, fresh := memoryRig(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var calls atomic.Int64
	err := l.totals(fresh, projection.Config[Deposited, *sql.Tx]{Batch: 1, Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
		if calls.Add(1) == 100 {
			stop()
		}
		return addTotal(ctx, tx, e)
	}}).Run(ctx, p)
	if err != nil {
		t.Fatal(err)
	}
	catchUp(fresh, 450)
}

func TestStuckViewAfterJournalCopy(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	l.depositAll(1)
	b := l.totals(db, projection.Config[Deposited, *sql.Tx]{Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
		if e.Seq == 2 {
			return errors.New("bug")
		}
		return addTotal(ctx, tx, e)
	}})
	l.deposit(account(7), 2)
	run := start(t, b, process(0, 1, 1))
	var s projection.Status
	waittest.Until(t, "a stuck slice", func() bool { s = wantBehind(t, b, 1); return len(s.Stuck()) == 1 })
	run.end(t)
	if last := s.Slices[s.Stuck()[0].Key.Slice].Last; last.Seq != 1 {
		t.Errorf("got last event %+v, want it kept while the slice is stuck", last)
	}

	p := l.moveJournal()
	b = l.totals(db, projection.Config[Deposited, *sql.Tx]{})
	start(t, b, p)
	awaitEvents(t, b, p, 151)
	l.wantTotals(db)
}

// The positions of an Idempotent view are copied with the journal. Its effects, such as emails, must not repeat.
func TestIdempotentViewAfterJournalCopy(t *testing.T) {
	slowtest.Skip(t)
	l, _ := memoryRig(t)
	var sent sync.Map
	mails := func(version int) *projection.Bound[Deposited, projection.NoTx] {
		return bind(t, projection.Config[Deposited, projection.NoTx]{
			Name: "mails", Version: version, Source: l.typ, View: projection.Idempotent(nil), PollTo: 20 * time.Millisecond,
			Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[Deposited]) error {
				if _, again := sent.LoadOrStore([3]any{version, e.Entity, e.Seq}, true); again {
					t.Errorf("event %d of %s was handled again", e.Seq, e.Entity)
				}
				return nil
			},
		}, l.store, persistence.BindOptions{})
	}
	p := process(0, 1, 1)
	for round := range uint64(slowtest.Size(1, 3)) {
		l.depositAll(1)
		b := mails(1)
		run := start(t, b, p)
		awaitEvents(t, b, p, 300*round+150)
		waittest.Until(t, "version 1", func() bool { s, _ := b.Status(t.Context()); return s.Active == 1 })
		run.end(t)
		l.depositAll(2)
		p = l.moveJournal()
	}

	b := mails(2)
	start(t, b, p)
	waittest.Until(t, "version 2", func() bool { s, _ := b.Status(t.Context()); return s.Active == 2 })
}

// storeWithViews is a store in which views keep their data, as they can in DynamoDB.
type storeWithViews struct {
	journal.Journal

	names []string
}

func (s storeWithViews) ListViews(context.Context) ([]string, error) { return s.names, nil }

// A copy omits the data that a view keeps in the journal's store, so that view must be built again. Other views
// continue, unless the data could be theirs.
func TestViewInJournalStoreAfterCopy(t *testing.T) {
	slowtest.Skip(t)
	for data, want := range map[string]map[string]int64{
		"lines":   {"lines": 2, "mails": 0},
		"unknown": {"lines": 2, "mails": 2},
	} {
		t.Run(data, func(t *testing.T) {
			l, _ := memoryRig(t)
			l.deposit(account(1), 1, 2)
			build := func(name string, p daemon.Process) (activeBefore int, handled int64) {
				var calls atomic.Int64
				b := bind(t, projection.Config[Deposited, projection.NoTx]{
					Name: name, Source: l.typ, View: projection.Idempotent(nil), PollTo: 20 * time.Millisecond,
					Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error { calls.Add(1); return nil },
				}, l.store, persistence.BindOptions{})
				activeBefore, err := projection.Idempotent(l.store).Active(t.Context(), name)
				if err != nil {
					t.Fatal(err)
				}
				run := start(t, b, p)
				awaitEvents(t, b, p, 2)
				waittest.Until(t, "version 1", func() bool { s, _ := b.Status(t.Context()); return s.Active == 1 })
				run.end(t)
				return activeBefore, calls.Load()
			}
			for name := range want {
				build(name, process(0, 1, 1))
			}

			l.store = storeWithViews{l.store, []string{data}}
			p := l.moveJournal()
			for name, n := range want {
				if active, got := build(name, p); got != n || (active == 0) != (n > 0) {
					t.Errorf("%s: got %d events and active version %d before them, want %d events and no active version during a rebuild", name, got, active, n)
				}
			}
		})
	}
}

// If deleted events make the count useless, events that are close in time cannot be told apart.
func TestUncertainPositionIsReported(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	ignore := projection.Config[Deposited, *sql.Tx]{AllowGaps: true, Handle: func(context.Context, *sql.Tx, projection.Envelope[Deposited]) error { return nil }}
	l.depositAll(1, 1)
	for n := 1; n <= 150; n++ {
		l.expire(account(n), 1)
	}

	b := l.totals(db, ignore)
	run := start(t, b, process(0, 1, 1))
	awaitEvents(t, b, process(0, 1, 1), 150)
	run.end(t)
	p := l.moveJournal()
	l.depositAll(1)
	b = l.totals(db, ignore)
	start(t, b, p)
	if s := awaitEvents(t, b, p, 300); s.Defect != projection.Uncertain || b.Health().Defect != projection.Uncertain {
		t.Errorf("got defects %q and %q, want %q", s.Defect, b.Health().Defect, projection.Uncertain)
	}
}
