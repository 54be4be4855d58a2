package projection_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/polling"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// strained calls a function before each read of a slice, until it has recovered.
type strained struct {
	journal.Journal

	before    func(context.Context)
	recovered atomic.Bool
}

func (s *strained) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	if !s.recovered.Load() {
		s.before(ctx)
	}
	return s.Journal.Tail(ctx, slice, after, limit)
}

// follow starts a view of the first 16 slices, whose handler returns err.
func (p *polled) follow(t *testing.T, store journal.Journal, err error) {
	t.Helper()
	p.shared, p.handled, p.logged = services.NewWithBell(), make(chan struct{}, 100), &records{}
	start(t, bind(t, projection.Config[Deposited, projection.NoTx]{
		Name: "mail", Source: p.typ, View: projection.Idempotent(nil), Parallel: 16, PollTo: p.pollTo,
		Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error {
			p.handled <- struct{}{}
			return err
		},
	}, store, persistence.BindOptions{Services: p.shared, Logger: p.logged.logger()}), process(0, 4, 1))
}

// Polls slow down only while the store is overloaded, and notified events do not wait for them.
func TestPollsOnOverloadedStore(t *testing.T) {
	var inFlight, risen, outliers atomic.Int64
	for name, c := range map[string]struct {
		before   func(context.Context)
		min, max int64 // polls per second
		within   time.Duration
		warnings int
	}{
		"healthy":   {func(context.Context) {}, 16, 20, 100 * time.Millisecond, 0},
		"distant":   {func(context.Context) { time.Sleep(300 * time.Millisecond) }, 12, 20, time.Second, 0},
		"throttled": {polling.Throttled, 0, 1, 200 * time.Millisecond, 1},
		"latency has risen": {func(context.Context) {
			if risen.Add(1) > 100 {
				time.Sleep(300 * time.Millisecond)
			}
		}, 12, 20, time.Second, 1},
		"outliers": {func(context.Context) {
			if outliers.Add(1)%6 == 0 {
				time.Sleep(300 * time.Millisecond)
			}
		}, 12, 20, time.Second, 0},
		"slow": {func(context.Context) {
			time.Sleep(time.Duration(inFlight.Add(1)) * 200 * time.Millisecond)
			inFlight.Add(-1)
		}, 1, 5, 2 * time.Second, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &polled{ledger: newLedger(t, memory.New())}
				store := &strained{Journal: p.ledger.store, before: c.before}
				p.store = &metered{Journal: store, delay: 30 * time.Millisecond}
				p.follow(t, p.store, nil)
				time.Sleep(40 * time.Second)
				if got := p.store.readsIn(20*time.Second) / 20; got < c.min || got > c.max {
					t.Errorf("got %d polls per second, want %d to %d", got, c.min, c.max)
				}
				if got := p.logged.count("poll less often"); got != c.warnings {
					t.Errorf("got %d warnings, want %d", got, c.warnings)
				}

				p.write(0, true)
				p.wantWithin("a notified event", c.within)
				p.write(1, false)
				p.wantWithin("an event without a notification", 20*time.Second)
				store.recovered.Store(true)
				time.Sleep(20 * time.Second)
				if got := p.store.readsIn(10*time.Second) / 10; got < 16 {
					t.Errorf("after the recovery: got %d polls per second, want at least 16", got)
				}
			})
		})
	}
}

// An event does not wait for the limiter if it becomes visible after an earlier event of its slice was read.
func TestConsecutiveEventsOnThrottledStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &polled{ledger: newLedger(t, memory.New())}
		p.follow(t, &metered{Journal: &strained{Journal: p.ledger.store, before: polling.Throttled}, delay: time.Second}, nil)
		time.Sleep(40 * time.Second)
		p.write(0, true)
		time.Sleep(900 * time.Millisecond)
		p.write(0, true)
		p.wantWithin("the first event", time.Second)
		p.wantWithin("the second event", 2*time.Second)
	})
}

// A stuck slice reads only its own row while it waits.
func TestReadsOfStuckSlice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &polled{ledger: newLedger(t, memory.New())}
		store := streamReads{p.ledger.store, new(atomic.Int64)}
		p.write(0, false)
		p.follow(t, store, errors.New("no mail server"))
		time.Sleep(time.Minute)
		store.reads.Store(0)
		time.Sleep(time.Minute)
		if got := store.reads.Load(); got > 130 {
			t.Errorf("got %d reads in a minute, want about two per second", got)
		}
	})
}

func TestRecheckPollsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &polled{ledger: newLedger(t, memory.New())}
		p.follow(t, p.ledger.store, nil)
		time.Sleep(10 * time.Second)
		p.write(0, false)
		p.shared.Pollers.Recheck("account")
		p.wantWithin("an event without a notification", 0)
	})
}

// An explicit PollTo applies while the store is merely slow, but not while it throttles or the polls saturate it.
func TestPollToOnStrainedStore(t *testing.T) {
	var polls, inFlight atomic.Int64
	slow := func(context.Context) { time.Sleep(700 * time.Millisecond) }
	uneven := func(context.Context) { time.Sleep(time.Duration(350+polls.Add(1)*431%700) * time.Millisecond) }
	saturated := func(context.Context) {
		time.Sleep(time.Duration(inFlight.Add(1)) * 200 * time.Millisecond)
		inFlight.Add(-1)
	}

	for name, tt := range map[string]struct {
		pollTo   time.Duration
		before   func(context.Context)
		min, max int64 // polls per second
	}{
		"slow":      {time.Second, slow, 9, 20},
		"throttled": {time.Second, polling.Throttled, 0, 1},
		"uneven":    {time.Second, uneven, 8, 20},
		"saturated": {time.Second, saturated, 1, 3},
		"no PollTo": {0, slow, 0, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &polled{ledger: newLedger(t, memory.New()), pollTo: tt.pollTo}
			store := &strained{Journal: p.ledger.store, before: tt.before}
			store.recovered.Store(true)
			p.store = &metered{Journal: store}
			p.follow(t, p.store, nil)
			time.Sleep(20 * time.Second)

			store.recovered.Store(false)
			time.Sleep(10 * time.Second)
			if got := p.store.readsIn(time.Minute) / 60; got < tt.min || got > tt.max {
				t.Errorf("%s: got %d polls per second, want %d to %d", name, got, tt.min, tt.max)
			}
		})
	}
}
