package projection_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/record/bell"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// metered is a store like DynamoDB: it reads one slice at a time, and shows events after a delay.
type metered struct {
	journal.Journal

	delay time.Duration
	reads atomic.Int64
}

func (m *metered) Tail(ctx context.Context, s journal.Slice, after journal.Offset, _ int) (journal.TailPage, error) {
	m.reads.Add(1)
	page, err := m.Journal.Tail(ctx, s, after, 1)
	if err != nil || len(page.Events) == 0 || time.Since(page.Events[0].Time) < m.delay {
		return journal.TailPage{Next: after}, err
	}
	return page, nil
}

// readsIn returns the number of reads in the next d.
func (m *metered) readsIn(d time.Duration) int64 {
	before := m.reads.Load()
	time.Sleep(d)
	return m.reads.Load() - before
}

// fixedRelay is a relay with a fixed result for ReplacesPolling.
type fixedRelay bool

func (fixedRelay) Appended(journal.Stream)       {}
func (fixedRelay) Listen(string) func()          { return func() {} }
func (r fixedRelay) ReplacesPolling(string) bool { return bool(r) }

// polledSlices is the number of slices that newPolled follows.
const polledSlices = 2

// polled is an idle view of a metered store. It must be used in a bubble.
type polled struct {
	*ledger

	store   *metered
	shared  *services.Services
	handled chan struct{}
	logged  *records
	// pollTo is the setting of the view that follow starts.
	pollTo time.Duration
}

func newPolled(t *testing.T, relay bell.Relay, pollTo, delay time.Duration) *polled {
	t.Helper()
	p := &polled{ledger: newLedger(t, memory.New()), shared: services.NewWithBell(), handled: make(chan struct{}, 10), logged: &records{}}
	p.store = &metered{Journal: p.ledger.store, delay: delay}
	p.shared.Bell.Connect(relay)
	start(t, bind(t, projection.Config[Deposited, projection.NoTx]{
		Name: "totals", Source: p.typ, View: projection.Idempotent(nil), PollTo: pollTo,
		Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error {
			p.handled <- struct{}{}
			return nil
		},
	}, p.store, persistence.BindOptions{Services: p.shared, Logger: p.logged.logger()}), process(0, journal.Slices/polledSlices, 1))
	time.Sleep(3 * time.Minute)
	return p
}

// write appends an event to a slice.
func (p *polled) write(slice int, notify bool) {
	p.deposit(inSlice(slice), 1)
	if notify {
		p.shared.Bell.Ring(journal.Slice{Type: "account", Index: slice})
	}
}

// wantWithin waits for the handler.
func (p *polled) wantWithin(what string, d time.Duration) {
	p.t.Helper()
	began := time.Now()
	<-p.handled
	if took := time.Since(began); took > d {
		p.t.Errorf("%s: got a delay of %v, want at most %v", what, took, d)
	}
}

func TestIdlePollRate(t *testing.T) {
	for name, c := range map[string]struct {
		relay    bell.Relay
		pollTo   time.Duration
		min, max int64 // reads per slice in a minute
	}{
		"notifications replace polling": {fixedRelay(true), 0, 1, 2},
		"a writer may not notify":       {fixedRelay(false), 0, 60, 81},
		"outside of a cluster":          {nil, 0, 60, 81},
		"explicit interval":             {fixedRelay(true), time.Second, 60, 81},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := newPolled(t, c.relay, c.pollTo, 0).store.readsIn(time.Minute) / polledSlices; got < c.min || got > c.max {
					t.Errorf("got %d reads per slice in a minute, want %d to %d", got, c.min, c.max)
				}
			})
		})
	}
}

// An event needs one read and one poll.
func TestReadsPerNotifiedEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPolled(t, fixedRelay(true), 0, 0)
		for range 3 {
			before := p.store.reads.Load()
			for slice := range polledSlices {
				p.write(slice, true)
				p.wantWithin("a notified event", 0)
			}
			time.Sleep(40 * time.Second)
			if got := p.store.reads.Load() - before; got > 2*polledSlices {
				t.Errorf("got %d reads for %d events, want 2 for each", got, polledSlices)
			}
		}
	})
}

func TestEventsVisibleAfterNotification(t *testing.T) {
	for _, delay := range []time.Duration{30 * time.Millisecond, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			p := newPolled(t, fixedRelay(true), 0, delay)
			p.write(0, true)
			time.Sleep(delay * 2 / 3)
			p.write(0, true)
			p.wantWithin("the first event", 3*delay)
			p.wantWithin("the second event", 3*delay)
			time.Sleep(3 * time.Minute)
			if got := p.store.readsIn(time.Minute) / polledSlices; got > 2 {
				t.Errorf("got %d reads in an idle minute, want at most 2 per slice", got)
			}
		})
	}
}

// The first event of a writer that sends no notifications waits for a rare poll, and later ones do not.
func TestWriterWithoutNotifications(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		p := newPolled(t, fixedRelay(true), 0, 0)
		p.write(0, false)
		p.wantWithin("the first event", time.Minute)
		for slice := range 3 { // for longer than one event has an effect
			time.Sleep(25 * time.Minute)
			p.write(slice%polledSlices, false)
			p.wantWithin("a later event", time.Second)
		}
		p.logged.await(t, "without a notification")
		time.Sleep(61 * time.Minute)
		if got := p.store.readsIn(time.Minute) / polledSlices; got > 2 {
			t.Errorf("an hour after the last event: got %d reads in a minute, want at most 2 per slice", got)
		}
	})
}

// Polls are rare only while all hosts of the source announce notifications. A crash triggers a poll.
func TestPollingInCluster(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		shared, typ := memory.New(), newAccounts()
		typ.Shards = 4
		deposit := depositOn(typ)
		p := &polled{ledger: &ledger{t: t}, store: &metered{Journal: shared}, handled: make(chan struct{}, 10)}
		view := projection.New(projection.Config[Deposited, projection.NoTx]{
			Name: "totals", Source: typ, View: projection.Idempotent(nil), Processes: 1,
			Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error {
				p.handled <- struct{}{}
				return nil
			},
		})
		const silent = 3 // the place of a node that announces nothing, like one of an earlier release
		r := rig.New(rig.Config{Nodes: 3, Spares: 1, Store: p.store, Node: func(at *rig.Process) holdfast.Config {
			cfg := holdfast.Config{Cluster: "test", Entities: []sharding.Entity{typ, view}, Logger: slog.New(slog.DiscardHandler)}
			if at.Place.Index == silent {
				cfg.Journal, cfg.Entities = shared, cfg.Entities[:1]
			}
			return cfg
		}})
		defer r.Close()

		wantRare := func(when string) {
			time.Sleep(90 * time.Second)
			if got := p.store.readsIn(30 * time.Second); got > journal.Slices {
				t.Errorf("%s: got %d reads in 30 s, want at most one for each slice", when, got)
			}
		}
		if err := r.Live(t.Context()); err != nil {
			t.Fatal(err)
		}

		wantRare("after the start")
		for n := range 8 {
			if _, err := deposit.Ask(t.Context(), r.Serving()[n%3].Node(), account(n), 1); err != nil {
				t.Fatal(err)
			}
			p.wantWithin("a deposit", time.Second)
		}

		r.Places()[silent].Want(true, 0)
		time.Sleep(30 * time.Second)
		if got := p.store.readsIn(5 * time.Second); got < 4*journal.Slices {
			t.Errorf("with a silent node: got %d reads in 5 s, want one per slice and second", got)
		}

		r.Kill(r.Places()[silent].Now(), false, 0)
		wantRare("after the silent node has left")

		// A node stores events and crashes before it sends the notification.
		writer := &ledger{t: t, store: shared, typ: typ, seqs: map[string]uint64{}, sums: map[string]int{}}
		var err error
		if writer.token, err = shared.Claim(t.Context(), oneShard, 1<<50, 1, "writer"); err != nil {
			t.Fatal(err)
		}

		for n := range 8 {
			writer.deposit(account(100+n), 1)
		}
		for _, at := range r.Serving() {
			if managed(at.Node(), 0).Health().Slices == 0 {
				r.Kill(at, false, 0)
				break
			}
		}

		began := time.Now()
		for range 8 {
			<-p.handled
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("after a crash: got a delay of %v, want at most 10s", took)
		}
	})
}

// sliced counts the reads of a store that can read all slices with one request.
type sliced struct {
	*memory.Store

	reads atomic.Int64
	// damaged makes every read of slice 0 fail.
	damaged atomic.Bool
}

func (s *sliced) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	pages, err := s.TailSlices(ctx, slice.Type, map[int]journal.Offset{slice.Index: after}, limit)
	return pages[slice.Index], err
}

func (s *sliced) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	s.reads.Add(1)
	if _, ok := after[0]; ok && s.damaged.Load() {
		return nil, &journal.CorruptError{What: "event", Err: errors.New("damaged")}
	}
	return s.Store.TailSlices(ctx, entityType, after, limit)
}

// Thirty idle reactions cost as much as one, and find an event without a notification within a second.
func TestIdleReactionsShareOnePoll(t *testing.T) {
	for _, reactions := range []int64{1, 30} {
		synctest.Test(t, func(t *testing.T) {
			store, shared := &sliced{Store: memory.New()}, services.NewWithBell()
			l := newLedger(t, store)
			var handled atomic.Int64
			for i := range reactions {
				b, err := projection.React(fmt.Sprint("mail-", i), l.typ, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[Deposited]) error {
					handled.Add(1)
					return nil
				}).Bind(store, persistence.BindOptions{Services: shared})
				if err != nil {
					t.Fatal(err)
				}
				start(t, b, process(0, 4, 1))
			}

			for round, damaged := range []bool{false, false, true} {
				time.Sleep(10 * time.Second)
				store.reads.Store(0)
				time.Sleep(5 * time.Minute)
				if store.reads.Load() > 301 {
					t.Errorf("%d reactions: got %d reads in 300 s, want one per second", reactions, store.reads.Load())
				}
				store.damaged.Store(damaged)
				l.deposit(inSlice(3), 1)
				time.Sleep(1001 * time.Millisecond)
				if handled.Load() != int64(round+1)*reactions {
					t.Errorf("%d reactions: got %d calls a second after event %d", reactions, handled.Load(), round+1)
				}
			}
		})
	}
}
