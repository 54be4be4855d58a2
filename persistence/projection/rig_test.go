package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// Account and its one event.
type (
	Account   struct{ Balance int }
	Deposited struct{ Amount int }
)

func newAccounts() *persistence.Type[Account, Deposited] {
	return persistence.NewType("account", func(a Account, e Deposited) Account { return Account{a.Balance + e.Amount} })
}

// ledger writes events into a journal as owners of shards do.
type ledger struct {
	t     testing.TB
	store journal.Journal
	typ   *persistence.Type[Account, Deposited]

	mu    sync.Mutex
	token journal.Token
	seqs  map[string]uint64
	sums  map[string]int
}

var oneShard = journal.Shard{Type: "account"}

func newLedger(tb testing.TB, store journal.Journal) *ledger {
	tb.Helper()
	token, err := store.Claim(tb.Context(), oneShard, 1, 1, "writer")
	if err != nil {
		tb.Fatal(err)
	}
	return &ledger{t: tb, store: store, typ: newAccounts(), token: token, seqs: map[string]uint64{}, sums: map[string]int{}}
}

// deposit appends events of one entity.
func (l *ledger) deposit(id string, amounts ...int) {
	l.t.Helper()
	events := make([]Deposited, len(amounts))
	for i, a := range amounts {
		events[i] = Deposited{a}
	}
	encoded, err := l.typ.EncodeEvents(events...)
	if err != nil {
		l.t.Fatal(err)
	}
	l.append(id, encoded...)
	for _, a := range amounts {
		l.sums[id] += a
	}
}

func (l *ledger) append(id string, events ...journal.Event) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.store.Append(l.t.Context(), []journal.Append{{
		Stream: journal.Stream{Shard: oneShard, ID: id}, Token: l.token, Expected: l.seqs[id], Events: events,
	}})
	if r[0].Err != nil {
		l.t.Fatal(r[0].Err)
	}
	l.seqs[id] = r[0].Seq
}

// account returns the name of the nth account, which is in some slice.
func account(n int) string { return fmt.Sprint("account-", n) }

// inSlice returns an entity of a slice.
func inSlice(slice int) string {
	for n := 0; ; n++ {
		if id := account(n); journal.SliceOf("account", id).Index == slice {
			return id
		}
	}
}

// total is a view in SQL that a second delivery would falsify.
const total = `
CREATE TABLE IF NOT EXISTS total (entity TEXT PRIMARY KEY, balance INTEGER NOT NULL, events INTEGER NOT NULL, last INTEGER NOT NULL)`

// addTotal is its handler: it wants each event once, in order.
func addTotal(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
	var last int64
	err := tx.QueryRowContext(ctx, `SELECT last FROM total WHERE entity = ?`, e.Entity).Scan(&last)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	if int64(e.Seq) != last+1 {
		return fmt.Errorf("event %d of %s after %d", e.Seq, e.Entity, last)
	}
	_, err = tx.ExecContext(ctx, `
		INSERT INTO total (entity, balance, events, last) VALUES (?, ?, 1, ?)
		ON CONFLICT (entity) DO UPDATE SET balance = balance + excluded.balance, events = events + 1, last = excluded.last`,
		e.Entity, e.Event.Amount, int64(e.Seq))
	return err
}

func execute(tb testing.TB, db *sql.DB, statement string) {
	tb.Helper()
	if _, err := db.ExecContext(tb.Context(), statement); err != nil {
		tb.Fatal(err)
	}
}

// wantTotals compares the view with what was written.
func (l *ledger) wantTotals(db *sql.DB) {
	l.t.Helper()
	rows, err := db.QueryContext(l.t.Context(), `SELECT entity, balance, events FROM total`)
	if err != nil {
		l.t.Fatal(err)
	}
	defer func() { _ = rows.Close() }()

	n := 0
	for rows.Next() {
		var id string
		var balance, events int
		if err := rows.Scan(&id, &balance, &events); err != nil {
			l.t.Fatal(err)
		}
		n++
		if balance != l.sums[id] || uint64(events) != l.seqs[id] {
			l.t.Errorf("%s: got %d of %d events, want %d of %d", id, balance, events, l.sums[id], l.seqs[id])
		}
	}

	if err := rows.Err(); err != nil || n != len(l.seqs) {
		l.t.Errorf("got %d entities, %v, want %d", n, err, len(l.seqs))
	}
}

// fast are settings for tests: retries at once.
func fast(c projection.Config[Deposited, *sql.Tx]) projection.Config[Deposited, *sql.Tx] {
	c.Source = newAccounts()
	c.PollFrom, c.PollTo, c.RetryFrom, c.RetryTo = 5*time.Millisecond, 100*time.Millisecond, time.Millisecond, 10*time.Millisecond
	if c.Name == "" {
		c.Name = "totals"
	}
	if c.Handle == nil && c.HandleAll == nil {
		c.Handle = addTotal
	}
	return c
}

func bind[E, Tx any](tb testing.TB, c projection.Config[E, Tx], store journal.Journal, o persistence.BindOptions) *projection.Bound[E, Tx] {
	tb.Helper()
	b, err := projection.New(c).Bind(store, o)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

func process(index, count int, epoch uint64) daemon.Process {
	return daemon.Process{Index: index, Count: count, Generation: 1, Epoch: epoch, Node: fmt.Sprint("node-", epoch), Valid: func() bool { return true }}
}

// running is a process that runs until stop, which returns what Run returned.
type running struct {
	stop func() error
	done chan struct{}
}

// end stops a process that has nothing to complain of.
func (r running) end(tb testing.TB) {
	tb.Helper()
	if err := r.stop(); err != nil {
		tb.Errorf("a process that was stopped: %v", err)
	}
}

func start[E, Tx any](tb testing.TB, b *projection.Bound[E, Tx], p daemon.Process) running {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	r := running{done: make(chan struct{})}
	var err error
	go func() {
		defer close(r.done)
		err = b.Run(ctx, p)
	}()
	r.stop = func() error {
		cancel()
		<-r.done
		return err
	}
	tb.Cleanup(func() { _ = r.stop() })
	return r
}

// wantBehind waits until a projection has handled all but some events.
func wantBehind[E, Tx any](tb testing.TB, b *projection.Bound[E, Tx], want int) projection.Status {
	tb.Helper()
	var s projection.Status
	waittest.Until(tb, fmt.Sprintf("all but %d events", want), func() bool {
		var err error
		if s, err = b.Status(tb.Context()); err != nil {
			tb.Fatal(err)
		}
		n, _, _ := s.Behind()
		return len(s.Slices) == journal.Slices && n == want
	})
	return s
}

// openJournal opens a file, and closes it at the end of the test, or before.
func openJournal(tb testing.TB, path string) *sqlite.Store {
	tb.Helper()
	s, err := sqlite.Open(tb.Context(), sqlite.Config{Path: path})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := s.Close(); err != nil {
			tb.Error(err)
		}
	})
	return s
}

// memoryRig is a ledger in memory and a view in SQLite.
func memoryRig(tb testing.TB) (*ledger, *sql.DB) {
	tb.Helper()
	db := openSQLite(tb)
	execute(tb, db, total)
	return newLedger(tb, memory.New()), db
}
