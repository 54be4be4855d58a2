package projection_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

func TestViewMatchesJournal(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	for n := range 300 {
		l.deposit(account(n), n, 1, 2)
	}

	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db), Batch: 7}), l.store, persistence.BindOptions{})
	for i := range 3 { // three processes side by side
		start(t, b, process(i, 3, 1))
	}
	wantBehind(t, b, 0)
	l.wantTotals(db)
	l.deposit(account(1), 5)
	l.deposit("new", 5)
	wantBehind(t, b, 0)
	l.wantTotals(db)
	var s projection.Status
	waittest.Until(t, "an active version", func() bool { s = wantBehind(t, b, 0); return s.Active > 0 })
	var events uint64
	for _, slice := range s.Slices {
		events += slice.Events
	}
	if events != 902 || s.Active != 1 || s.EntityType != "account" {
		t.Errorf("got %d events, version %d active, of %q, want 902, 1, account", events, s.Active, s.EntityType)
	}
}

// TestEventsApplyOnceAcrossOwners: processes with growing epochs
// overlap, and are stopped at any moment, while a view fails before and after
// its transactions, and events come.
func TestEventsApplyOnceAcrossOwners(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	view := &shaky[*sql.Tx]{View: projection.SQLite(db)}
	eachOnce(t, l, db, projection.Config[Deposited, *sql.Tx]{View: view, Batch: 3, Parallel: 8}, &view.on, &view.failures)
}

// TestEachEventHasItsEffectOnceInOneTransactionForAll: the same with slices that are
// followed together, which a wrapped view is not. The handler fails at times, also so that
// its transaction cannot be committed.
func TestEachEventHasItsEffectOnceInOneTransactionForAll(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	var on atomic.Bool
	var failures atomic.Int64
	eachOnce(t, l, db, projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Batch: 50, Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if err := addTotal(ctx, tx, e); err != nil || !on.Load() {
				return err
			}
			switch rand.N(40) {
			case 0:
				failures.Add(1)
				return errAway
			case 1:
				failures.Add(1)
				return tx.Rollback()
			}
			return nil
		},
	}, &on, &failures)
}

func eachOnce(t *testing.T, l *ledger, db *sql.DB, c projection.Config[Deposited, *sql.Tx], on *atomic.Bool, failures *atomic.Int64) {
	t.Helper()
	on.Store(true)
	b := bind(t, fast(c), l.store, persistence.BindOptions{})
	var owners []running
	superseded := 0
	for epoch := range uint64(12) {
		owners = append(owners, start(t, b, process(0, 1, epoch+1)))
		for range 60 {
			l.deposit(account(rand.N(40)), 1, rand.N(10))
		}
		if epoch > 0 {
			previous := owners[epoch-1]
			if epoch%3 == 0 { // let it find out, at an event that its successor takes, too
				waittest.Until(t, "the end of who is superseded", func() bool {
					l.deposit(account(rand.N(40)), 1)
					select {
					case <-previous.done:
						return true
					default:
						return false
					}
				})
			}

			err := previous.stop()
			if _, ok := errors.AsType[*projection.SupersededError](err); ok {
				superseded++
			} else if err != nil {
				t.Errorf("a process that was stopped: %v", err)
			}
		}
	}

	waittest.Until(t, "a failure", func() bool {
		l.deposit(account(rand.N(40)), 1)
		return failures.Load() > 0
	})
	on.Store(false)
	wantBehind(t, b, 0)
	l.wantTotals(db)
	if superseded == 0 {
		t.Error("got no process superseded, want some")
	}
	owners[len(owners)-1].end(t)
}

// shaky is a view whose store is out of reach: for claims while it is away, for updates
// at times, before or after it did what it was told.
type shaky[Tx any] struct {
	projection.View[Tx]
	on, away atomic.Bool
	failures atomic.Int64
}

var errAway = errors.New("the store is away")

func (s *shaky[Tx]) Claim(ctx context.Context, k projection.Key, generation, epoch uint64, owner string) (projection.Row, error) {
	if s.away.Load() {
		s.failures.Add(1)
		return projection.Row{}, errAway
	}
	return s.View.Claim(ctx, k, generation, epoch, owner)
}

func (s *shaky[Tx]) Update(ctx context.Context, k projection.Key, held journal.Token, from, to projection.Position, f func(context.Context, Tx) error) error {
	chance := 100
	if s.on.Load() {
		chance = rand.N(10)
	}
	if chance == 0 {
		s.failures.Add(1)
		return errAway
	}
	err := s.View.Update(ctx, k, held, from, to, f)
	if err == nil && chance == 1 {
		s.failures.Add(1)
		return errAway
	}
	return err
}

func TestFailedEventStopsItsSliceOnly(t *testing.T) {
	slowtest.Skip(t)
	for name, tt := range map[string]struct {
		poison journal.Event
		handle func(projection.Envelope[Deposited]) error
		cause  string
	}{
		"the handler refuses": {
			handle: func(e projection.Envelope[Deposited]) error {
				if e.Event.Amount == 666 {
					return errors.New("no number of the beast")
				}
				return nil
			}, cause: "no number of the beast",
		},
		"the handler panics": {
			handle: func(e projection.Envelope[Deposited]) error {
				if e.Event.Amount == 666 {
					panic("beast")
				}
				return nil
			}, cause: "the handler panicked: beast",
		},
		"the event is unknown": {poison: journal.Event{Type: "moved", Version: 1, Payload: []byte("{}")}, cause: `event 3 is a "moved", which this program does not know`},
		"the event is newer":   {poison: journal.Event{Type: "event", Version: 9, Payload: []byte("{}")}, cause: "update the program"},
		"the event is torn":    {poison: journal.Event{Type: "event", Version: 1, Payload: []byte(`{"Amou`)}, cause: "cannot be decoded"},
	} {
		t.Run(name, func(t *testing.T) {
			l, db := memoryRig(t)
			bad := inSlice(17)
			for n := range 64 {
				l.deposit(inSlice(n), 1, 2)
			}

			if tt.handle != nil {
				l.deposit(bad, 666)
				delete(l.sums, bad)
			} else {
				l.append(bad, tt.poison)
			}

			l.deposit(bad, 3)
			for n := range 64 {
				if n != 17 {
					l.deposit(inSlice(n), 4)
				}
			}

			logged := &records{}
			b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
				View: projection.SQLite(db), Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
					if tt.handle != nil {
						if err := tt.handle(e); err != nil {
							return err
						}
					}
					if e.Entity == bad && e.Seq == 4 { // the one after it
						_, err := tx.ExecContext(ctx, `UPDATE total SET last = 3 WHERE entity = ?`, bad)
						if err != nil {
							return err
						}
					}
					return addTotal(ctx, tx, e)
				},
			}), l.store, persistence.BindOptions{Logger: slog.New(slog.NewJSONHandler(logged, nil))})
			p := start(t, b, process(0, 1, 1))
			s := wantBehind(t, b, 2) // the event and the one behind it
			waittest.Until(t, "the report", func() bool { s, _ = b.Status(t.Context()); return len(s.Stuck()) == 1 })
			stuck := s.Stuck()[0]
			if stuck.Key.Slice != 17 || stuck.Stuck.Entity != bad || stuck.Stuck.Seq != 3 || stuck.Stuck.After == "" || !strings.Contains(stuck.Error(), tt.cause) {
				t.Errorf("got %v, want event 3 of %s in slice 17 because of %q", stuck, bad, tt.cause)
			}
			if s.Active != 0 {
				t.Errorf("got version %d active, want none: a slice has not caught up", s.Active)
			}

			waittest.Until(t, "more attempts", func() bool { s, _ = b.Status(t.Context()); return s.Stuck()[0].Stuck.Attempts > 3 })
			if n := logged.count("projection is stuck at an event"); n != 1 {
				t.Errorf("got %d records that it is stuck, want one for one cause", n)
			}
			// The order names the event, and reaches the process wherever it is given.
			if err := b.Skip(t.Context(), 17, projection.EventID{Entity: bad, Seq: 2}); !errors.Is(err, projection.ErrNotStuck) {
				t.Errorf("skip of another event: got %v, want ErrNotStuck", err)
			}
			if err := b.Skip(t.Context(), 17, projection.EventID{Entity: bad, Seq: 3}); err != nil {
				t.Fatal(err)
			}

			wantBehind(t, b, 0)
			s, err := b.Status(t.Context())
			if err != nil || len(s.Stuck()) != 0 || s.Slices[17].Skipped != 1 || s.Slices[17].Events != 3 {
				t.Errorf("got %+v %v, want one event skipped and three handled", s.Slices[17], err)
			}

			p.end(t)
			l.sums[bad], l.seqs[bad] = 6, 3
			l.wantTotals(db)
		})
	}
}

func TestFailedEventIsRetried(t *testing.T) {
	l, db := memoryRig(t)
	l.deposit("a", 1, 2, 3, 4)
	var broken atomic.Bool
	broken.Store(true)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if err := addTotal(ctx, tx, e); err != nil || e.Seq < 3 || !broken.Load() {
				return err
			}
			return errors.New("the mail server is away")
		},
	}), l.store, persistence.BindOptions{})
	first := start(t, b, process(0, 1, 1))
	slice := journal.SliceOf("account", "a").Index
	waittest.Until(t, "the report", func() bool {
		s, err := b.Status(t.Context())
		return err == nil && len(s.Slices) == 64 && s.Slices[slice].Events == 2 && len(s.Stuck()) == 1
	})
	first.end(t)
	start(t, b, process(0, 1, 2)) // goes on as stuck
	broken.Store(false)
	wantBehind(t, b, 0)
	l.wantTotals(db)
}

// fullDiskError is as drivers for PostgreSQL report one.
type fullDiskError struct{}

func (fullDiskError) Error() string    { return "could not extend file: No space left on device" }
func (fullDiskError) SQLState() string { return "53100" }

func TestFullDiskBlamesNoEvent(t *testing.T) {
	l, db := memoryRig(t)
	l.deposit("a", 1, 2)
	var tries atomic.Int64
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if tries.Add(1) < 5 {
				return fmt.Errorf("insert: %w", fullDiskError{})
			}
			return addTotal(ctx, tx, e)
		},
		Observe: func(s projection.SliceStats) {
			if s.Stuck != nil {
				t.Errorf("the slice is stuck: %v", s.Stuck)
			}
		},
	}), l.store, persistence.BindOptions{})
	start(t, b, process(0, 1, 1))
	wantBehind(t, b, 0)
	l.wantTotals(db)
}

func TestNewVersionReplacesOldOneWhenBuilt(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	for n := range 100 {
		l.deposit(account(n), n)
	}

	view := projection.SQLite(db)
	one := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: view}), l.store, persistence.BindOptions{})
	start(t, one, process(0, 1, 1))
	waittest.Until(t, "version 1", func() bool { return active(t, view) == 1 })

	execute(t, db, strings.ReplaceAll(total, "total", "total_v2"))
	release := make(chan struct{})
	two := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		Version: 2, View: view, Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			if e.Entity == account(50) {
				select {
				case <-release:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			_, err := tx.ExecContext(ctx, `INSERT INTO total_v2 (entity, balance, events, last) VALUES (?, ?, 1, 1)`, e.Entity, 2*e.Event.Amount)
			return err
		},
	}), l.store, persistence.BindOptions{})
	// Version 1 goes on meanwhile, on the same database.
	p := start(t, two, process(0, 2, 2))
	q := start(t, two, process(1, 2, 2))
	close(release)
	waittest.Until(t, "version 2", func() bool { return active(t, view) == 2 })
	wantBehind(t, two, 0)
	l.deposit("late", 1)
	wantBehind(t, one, 0)
	wantBehind(t, two, 0)
	var sum int
	if err := db.QueryRowContext(t.Context(), `SELECT sum(balance) FROM total_v2`).Scan(&sum); err != nil || sum != 9902 {
		t.Errorf("got a sum of %d %v in version 2, want 9902", sum, err)
	}

	l.wantTotals(db)
	if err := errors.Join(p.stop(), q.stop()); err != nil {
		t.Error(err)
	}
	if got := active(t, view); got != 2 {
		t.Errorf("got %d active after version 1 looked again, want 2", got)
	}
}

func active(t *testing.T, view *projection.SQL) int {
	t.Helper()
	got, err := view.Switch(t.Context(), "totals", 0)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestProjectionWaitsForUnreachableView(t *testing.T) {
	l, db := memoryRig(t)
	l.deposit("a", 1)
	view := &shaky[*sql.Tx]{View: projection.SQLite(db)}
	view.away.Store(true)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: view}), l.store, persistence.BindOptions{})
	p := start(t, b, process(0, 1, 1))
	waittest.Until(t, "attempts", func() bool { return view.failures.Load() > 100 })
	select {
	case <-p.done:
		t.Fatal("it ended")
	default:
	}
	view.away.Store(false)
	wantBehind(t, b, 0)
	l.wantTotals(db)
}

// TestProcessStopsWithoutOwnership: nothing is written once Valid is false.
func TestProcessStopsWithoutOwnership(t *testing.T) {
	l, db := memoryRig(t)
	l.deposit("a", 1)
	var valid atomic.Bool
	valid.Store(true)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{
		View: projection.SQLite(db), Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
			valid.Store(false)
			return addTotal(ctx, tx, e)
		},
	}), l.store, persistence.BindOptions{})
	proc := process(0, 1, 1)
	proc.Valid = valid.Load
	r := start(t, b, proc)
	<-r.done
	if err := r.stop(); err == nil {
		t.Error("got no error, want one that says that it may not run")
	}

	var n int
	if err := db.QueryRowContext(t.Context(), `SELECT count(*) FROM total`).Scan(&n); err != nil || n != 0 {
		t.Errorf("got %d rows %v, want none", n, err)
	}
}

func TestIdempotentHandlerSeesEveryEvent(t *testing.T) {
	l := newLedger(t, memory.New())
	var mu sync.Mutex
	last := map[string]uint64{}
	view := &shaky[projection.NoTx]{View: projection.Idempotent(l.store)}
	view.on.Store(true)
	b := bind(t, projection.Config[Deposited, projection.NoTx]{
		Name: "mails", Source: newAccounts(), View: view, Batch: 5,
		PollFrom: time.Millisecond, PollTo: time.Millisecond, RetryFrom: time.Millisecond, RetryTo: time.Millisecond,
		Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[Deposited]) error {
			mu.Lock()
			defer mu.Unlock()
			if e.Seq > last[e.Entity]+1 {
				return fmt.Errorf("event %d of %s after %d", e.Seq, e.Entity, last[e.Entity])
			}
			last[e.Entity] = max(last[e.Entity], e.Seq)
			return nil
		},
	}, l.store, persistence.BindOptions{})
	for epoch := range uint64(4) {
		p := start(t, b, process(0, 1, epoch+1))
		for n := range 100 {
			l.deposit(account(n), 1, 2)
		}
		wantBehind(t, b, 0)
		p.end(t)
	}

	mu.Lock()
	defer mu.Unlock()
	for id, seq := range l.seqs {
		if last[id] != seq {
			t.Errorf("%s: got events up to %d, want %d", id, last[id], seq)
		}
	}
}

func TestStatusReportsLag(t *testing.T) {
	began := time.Now()
	l, db := memoryRig(t)
	b := bind(t, fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db)}), l.store, persistence.BindOptions{
		Now: func() time.Time { return time.Now().Add(time.Hour) },
	})
	p := start(t, b, process(0, 1, 1))
	wantBehind(t, b, 0)
	p.end(t)
	for range 30 {
		l.deposit("a", 1, 2, 3, 4, 5)
	}

	l.deposit("b", 1)
	s, err := b.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	events, more, lag := s.Behind()
	if events != 101 || !more || lag < 59*time.Minute || lag > time.Hour+time.Since(began) {
		t.Errorf("got %d events, more %v, %v behind, want 101 and more, an hour", events, more, lag)
	}
}

func TestEveryProblemOfAConfigurationIsNamed(t *testing.T) {
	p := projection.New(projection.Config[Deposited, *sql.Tx]{
		Name: strings.Repeat("x", 65), Version: -1, Processes: 65, Batch: 1001, Parallel: -1, Timeout: 1, PollFrom: time.Hour, PollTo: time.Second, Gather: time.Minute,
		RetryFrom: time.Hour, RetryTo: time.Second,
	})
	err := p.Validate()
	for _, want := range []string{"Name", "Source", "View", "Handle or HandleAll", "Version", "Processes", "Batch", "Parallel", "Timeout", "PollFrom", "Gather", "RetryFrom"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}
	if _, err := p.Bind(memory.New(), persistence.BindOptions{}); err == nil {
		t.Error("got a bound projection, want the errors")
	}
}

// records is what was logged, as lines.
type records struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (r *records) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.buf.Write(b)
}

func (r *records) count(text string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Count(r.buf.String(), text)
}
