//go:build system

package dynamodb

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

// sequential serves one request at a time, like an overloaded emulator. Canceled requests use capacity too.
func sequential(perSecond int) hook {
	var mu sync.Mutex
	var free time.Time
	return func(ctx context.Context, _ string, _ any) error {
		mu.Lock()
		delay := max(time.Until(free), 0) + time.Second/time.Duration(perSecond)
		free = time.Now().Add(delay)
		mu.Unlock()
		rig.Sleep(ctx, delay)
		return ctx.Err()
	}
}

// auditedBank is three nodes with twelve schedules, and a reaction that copies each deposit to another entity.
type auditedBank struct {
	bank

	mu sync.Mutex
	// broken is set while the reaction fails.
	broken bool
	// delays has the time from each event until the reaction has finished it.
	delays map[projection.EventID]time.Duration
}

// startAuditedBank adds a view that polls every second for each of the names.
func startAuditedBank(t *testing.T, views ...string) *auditedBank {
	t.Helper()
	s := &auditedBank{delays: map[projection.EventID]time.Duration{}}
	s.table = newFake()
	s.table.indexDelay = 15 * time.Millisecond
	s.limit(nil)
	newType := func(name string) (*persistence.Type[int, deposited], sharding.Method[int, int]) {
		typ := persistence.NewType(name, func(balance int, e deposited) int { return balance + e.Amount })
		typ.Shards = 12
		return typ, persistence.Handle(typ, "deposit",
			func(_, amount int) ([]deposited, error) { return []deposited{{amount}}, nil }, func(balance int) int { return balance })
	}
	accounts, deposit := newType("account")
	audits, audit := newType("audit")
	s.deposit = deposit
	reaction := projection.React("copy", accounts, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[deposited]) error {
		s.mu.Lock()
		broken := s.broken
		s.mu.Unlock()
		if broken {
			return context.DeadlineExceeded
		}
		if _, err := audit.Ask(ctx, r, e.Entity, 1); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.delays[projection.EventID{Entity: e.Entity, Seq: e.Seq}] = time.Since(e.Time)
		return nil
	})
	entities := []sharding.Entity{accounts, audits, reaction}
	for i := range 12 {
		entities = append(entities, schedule.New(fmt.Sprint("job-", i), "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, _ time.Time) error {
			_, err := audit.Ask(ctx, r, fmt.Sprint("job-", i), 1)
			return err
		}))
	}

	// The views poll because PollFrom is set. With PollTo, they would keep their rate on a table that seems merely slow.
	for _, name := range views {
		entities = append(entities, projection.New(projection.Config[deposited, projection.NoTx]{
			Name: name, Source: accounts, View: projection.Idempotent(nil), PollFrom: projection.DefaultPollFrom,
			Handle: func(context.Context, projection.NoTx, projection.Envelope[deposited]) error { return nil },
		}))
	}

	s.Rig = rig.New(rig.Config{Node: func(*rig.Process) holdfast.Config {
		cfg := s.table.config()
		cfg.pieces, cfg.FenceAtActivation = 0, true // waiting for a shared read of the fence would stop virtual time
		store, err := newStore(t.Context(), cfg)
		if err != nil {
			t.Error(err)
		}
		return holdfast.Config{Cluster: "bank", Entities: entities, Journal: store, Logger: slog.New(slog.DiscardHandler)}
	}})
	t.Cleanup(s.Close)
	if err := s.Live(t.Context()); err != nil {
		t.Fatal(err)
	}
	pass(20 * time.Second)
	return s
}

// limit passes each request to capacity, which may be nil, after the latency of a healthy table.
func (s *auditedBank) limit(capacity hook) {
	s.table.on(func(ctx context.Context, op string, in any) error {
		pass(5 * time.Millisecond)
		if capacity == nil {
			return nil
		}
		return capacity(ctx, op, in)
	}, nil)
}

func (s *auditedBank) breakReaction(broken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = broken
}

// load starts n deposits at a fixed interval, and returns the sorted durations of the calls that succeed within 5 s.
func (s *auditedBank) load(ctx context.Context, n int, every time.Duration) (served []time.Duration) {
	var wg sync.WaitGroup
	for i := range n {
		pass(every)
		nodes := s.Serving()
		if len(nodes) == 0 {
			continue
		}
		wg.Go(func() {
			began := time.Now()
			ctx, cancel := context.WithTimeout(sharding.CommandID(ctx, fmt.Sprint(began.UnixNano())), 5*time.Second)
			defer cancel()
			if _, err := s.deposit.Ask(ctx, nodes[i%len(nodes)].Node(), fmt.Sprint("account-", i%50), 1); err == nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				served = append(served, time.Since(began))
			}
		})
	}

	wg.Wait()
	slices.Sort(served)
	return served
}

// A table that has enough capacity for the calls and their events, but not for the polls, serves the calls.
func TestPollsYieldToCalls(t *testing.T) {
	slowtest.Skip(t)
	for name, c := range map[string]struct {
		capacity func() hook
		views    []string
		stuck    bool
	}{
		"slow table and polling views":       {capacity: func() hook { return sequential(70) }, views: []string{"a", "b", "c"}},
		"throttled table and polling views":  {capacity: func() hook { return provisioned(50) }, views: []string{"a", "b", "c"}},
		"slow table and stuck reaction":      {capacity: func() hook { return sequential(70) }, stuck: true},
		"throttled table and stuck reaction": {capacity: func() hook { return provisioned(50) }, stuck: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const calls = 90
				s := startAuditedBank(t, c.views...)
				s.limit(c.capacity())
				s.breakReaction(c.stuck)
				served := s.load(t.Context(), calls, time.Second)
				if len(served) == 0 {
					t.Fatal("no call was served")
				}

				median := served[len(served)/2]
				t.Logf("%d calls served, median %v, longest %v", len(served), median, served[len(served)-1])
				if len(served) < calls-2 || median > 500*time.Millisecond { // retries are randomized
					t.Errorf("got %d calls with a median of %v, want %d and at most 500ms", len(served), median, calls)
				}

				s.breakReaction(false)
				pass(45 * time.Second)
				s.mu.Lock()
				defer s.mu.Unlock()
				if len(s.delays) < len(served) {
					t.Errorf("the reaction has finished %d events, want %d", len(s.delays), len(served))
				}
			})
		})
	}
}
