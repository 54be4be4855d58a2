package projection_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// loaded is a view with default settings and concurrent transactions, as in PostgreSQL. It must be used in a bubble.
type loaded struct {
	*ledger

	reads  *looked
	shared *services.Services
	view   *projection.ConcurrentView
	ids    [journal.Slices]string
	sent   atomic.Int64

	mu sync.Mutex
	// lags has the delay of each committed event, by entity and in order.
	lags map[string][]time.Duration
	// largest is the highest number of events in a committed transaction.
	largest int
}

// newLoaded starts a view whose handler takes cost(e) for an event.
func newLoaded(t *testing.T, cost func(e projection.Envelope[Deposited]) time.Duration) *loaded {
	t.Helper()
	l := &loaded{ledger: newLedger(t, memory.New()), shared: services.NewWithBell(), lags: map[string][]time.Duration{}}
	l.reads, l.view = &looked{Journal: l.store}, projection.NewConcurrentView(l.store)
	for slice := range l.ids {
		l.ids[slice] = inSlice(slice)
	}

	start(t, bind(t, projection.Config[Deposited, *projection.Effects]{
		Name: "totals", Source: l.typ, View: l.view,
		Handle: func(ctx context.Context, tx *projection.Effects, e projection.Envelope[Deposited]) error {
			wait.Sleep(ctx, cost(e))
			size := len(*tx) + 1
			*tx = append(*tx, func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.largest = max(l.largest, size)
				l.lags[e.Entity] = append(l.lags[e.Entity], time.Since(e.Time))
				if uint64(len(l.lags[e.Entity])) != e.Seq {
					t.Errorf("%s: got event %d as number %d", e.Entity, e.Seq, len(l.lags[e.Entity]))
				}
			})
			return ctx.Err()
		},
	}, l.reads, persistence.BindOptions{Services: l.shared}), process(0, 1, 1))
	time.Sleep(time.Second)
	l.reads.one.Store(0)
	l.view.Transactions.Store(0)
	return l
}

// stream appends events to all slices in turn for d, and waits until they must have been handled.
func (l *loaded) stream(perSecond int, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second / time.Duration(perSecond)) {
		slice := int(l.sent.Add(1)) % journal.Slices
		l.deposit(l.ids[slice], 1)
		l.shared.Bell.Ring(journal.Slice{Type: "account", Index: slice})
	}
	time.Sleep(10 * time.Second)
}

// late returns the number of events that took longer than d. It fails if an event is missing.
func (l *loaded) late(d time.Duration) (n int) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, seq := range l.seqs {
		if got := uint64(len(l.lags[id])); got != seq {
			l.t.Errorf("%s: got %d events, want %d", id, got, seq)
		}
		for _, lag := range l.lags[id] {
			if lag > d {
				n++
			}
		}
	}
	return n
}

func TestTransactionsFollowLoad(t *testing.T) {
	slowtest.Skip(t)
	for name, c := range map[string]struct {
		cost      time.Duration
		perSecond int
		// transactions is the most per second, and lag the longest.
		transactions int64
		lag          time.Duration
	}{
		"one transaction is enough": {500 * time.Microsecond, 400, 22, 100 * time.Millisecond},
		"high rate":                 {time.Millisecond, 6000, 150, time.Second},
		"slow database":             {8 * time.Millisecond, 400, 70, time.Second},
		"slow handler":              {100 * time.Millisecond, 140, 150, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const seconds = 5
				l := newLoaded(t, func(projection.Envelope[Deposited]) time.Duration { return c.cost })
				l.stream(c.perSecond, seconds*time.Second)
				late, reads, transactions := l.late(c.lag), l.reads.one.Load(), l.view.Transactions.Load()/seconds
				if late > 0 || reads > 0 || transactions > c.transactions {
					t.Errorf("got %d late events, %d reads of one slice and %d transactions per second; want 0, 0 and at most %d", late, reads, transactions, c.transactions)
				}
			})
		})
	}
}

// A single worker gets more than Batch events from one read, but a transaction never has more.
func TestSharedTransactionsRespectBatch(t *testing.T) {
	for name, slices := range map[string]int{"many slices": journal.Slices, "two slices": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLoaded(t, func(projection.Envelope[Deposited]) time.Duration { return 0 })
				for _, id := range l.ids[:slices] {
					l.deposit(id, make([]int, 640/slices)...)
				}
				l.stream(1, time.Second)
				if late := l.late(time.Second); late > 0 || l.largest > projection.DefaultBatch {
					t.Errorf("got %d late events and a transaction with %d; want 0 and at most %d", late, l.largest, projection.DefaultBatch)
				}
			})
		})
	}
}

// A stall exceeds the time limit of a shared transaction. Only its own events then cost more than usual.
func TestStallKeepsSlicesTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		l := newLoaded(t, func(projection.Envelope[Deposited]) time.Duration {
			if calls.Add(1) == 200 {
				return time.Second
			}
			return 100 * time.Microsecond
		})
		l.stream(400, 5*time.Second)
		late, reads, transactions := l.late(time.Second), l.reads.one.Load(), l.view.Transactions.Load()
		if late > 0 || reads > 0 || transactions > 200 {
			t.Errorf("got %d late events, %d reads of one slice and %d transactions for %d events; want 0, 0 and at most 200", late, reads, transactions, l.sent.Load())
		}
	})
}

// During a stall, the retries are slow too. The slices share transactions again soon after it has recovered.
func TestSlicesShareTransactionsAfterStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recovers := time.Now().Add(4 * time.Second)
		l := newLoaded(t, func(projection.Envelope[Deposited]) time.Duration { return time.Until(recovers) })
		l.stream(200, 3*time.Second)
		l.view.Transactions.Store(0)
		l.stream(200, 2*time.Second)
		l.late(0)
		if l.view.Transactions.Load() > 50 {
			t.Errorf("ten seconds after the stall: got %d transactions for 400 events, want at most 50", l.view.Transactions.Load())
		}
	})
}

// If events are rare, a few fast transactions do not show that a slow handler has recovered.
func TestRareSlowEventsStaySeparate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoaded(t, func(e projection.Envelope[Deposited]) time.Duration {
			if e.Slice == 0 {
				return time.Second
			}
			return 0
		})
		for range 5 {
			for slice := range 3 {
				l.deposit(l.ids[slice], 1)
			}
			l.shared.Bell.Ring(journal.Slice{Type: "account"})
			time.Sleep(20 * time.Second)
		}

		if late := l.late(200 * time.Millisecond); late > 5+2 {
			t.Errorf("got %d late events, want the 5 slow ones and 2 that shared the first transaction", late)
		}
	})
}

// Events that are slow in every attempt delay other slices only once.
func TestSlowEventsGetOwnTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoaded(t, func(e projection.Envelope[Deposited]) time.Duration {
			if uint64(e.Slice) == 2*e.Seq {
				return time.Second
			}
			return 0
		})
		l.stream(400, 5*time.Second)
		l.late(0)
		l.mu.Lock()
		defer l.mu.Unlock()

		delayed := 0
		for slice := 1; slice < journal.Slices; slice += 2 { // these have no slow events
			for _, lag := range l.lags[l.ids[slice]][8:] {
				if lag > 200*time.Millisecond {
					delayed++
				}
			}
		}

		if reads := l.reads.one.Load(); delayed > 0 || reads > 0 {
			t.Errorf("got %d delayed events in other slices and %d reads of one slice, want none", delayed, reads)
		}
	})
}

// After a burst, the slices catch up separately and are then read together again.
func TestBurstIsReadInLargePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoaded(t, func(projection.Envelope[Deposited]) time.Duration { return time.Millisecond })
		for _, id := range l.ids[:8] {
			l.deposit(id, make([]int, 1000)...)
		}
		l.stream(1, time.Second)
		if late, reads := l.late(5*time.Second), l.reads.one.Swap(0); late > 0 || reads == 0 || reads > 3*journal.Slices {
			t.Errorf("got %d late events and %d reads of one slice; want 0, and at most 3 for each slice", late, reads)
		}
		l.stream(100, time.Second)
		if reads := l.reads.one.Load(); reads > 0 {
			t.Errorf("after the burst: got %d reads of one slice, want none", reads)
		}
	})
}

func TestDefaultProcesses(t *testing.T) {
	for name, c := range map[string]struct {
		view                      *projection.SQL
		processes, parallel, want int
	}{
		"PostgreSQL":         {projection.PostgreSQL(nil), 0, 0, 1},
		"explicit Processes": {projection.PostgreSQL(nil), 4, 0, 4},
		"explicit Parallel":  {projection.PostgreSQL(nil), 0, 2, 4},
		"SQLite":             {projection.SQLite(nil), 0, 0, 4},
	} {
		p := projection.New(fast(projection.Config[Deposited, *sql.Tx]{View: c.view, Processes: c.processes, Parallel: c.parallel}))
		if got := p.BindStore(memory.New(), persistence.BindOptions{}).Definition().Shards; got != c.want {
			t.Errorf("%s: got %d processes, want %d", name, got, c.want)
		}
	}
}
