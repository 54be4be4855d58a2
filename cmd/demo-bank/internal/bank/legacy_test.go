package bank_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/legacy"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// seeded is a register that, while on returns true, stores each remittance as a saga before claiming it. It
// does so with the call that nodes without workflows sent.
type seeded struct {
	*legacy.Saga

	ledger *bank.Ledger
	on     func() bool
}

func (s *seeded) Claim(ctx context.Context, entity string, q bank.Remit) (string, bank.Remittance, error) {
	if def := s.Definition(); s.on() {
		if _, err := s.ledger.Router.RouteAsk(ctx, def.Name, entity, def.Methods["remit"], q); err != nil {
			return "", bank.Remittance{}, err
		}
	}
	return s.Saga.Claim(ctx, entity, q)
}

// newSagaRig starts a bank in which every remittance is a stored saga.
func newSagaRig(t *testing.T, store journal.Journal, cfg bank.RemitConfig) *rig {
	t.Helper()
	r := newRig(t, store, cfg)
	r.saga.on = func() bool { return true }
	return r
}

// silent is a broken store that also loses the reply to the first write of a Stuck event.
type silent struct {
	*broken

	lost atomic.Bool
}

func (s *silent) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	out := s.broken.Append(ctx, batch)
	for i, a := range batch {
		if slices.ContainsFunc(a.Events, func(e journal.Event) bool { return e.Type == "stuck" }) && s.lost.CompareAndSwap(false, true) {
			out[i] = journal.Result{Err: journal.ErrUnknown}
		}
	}
	return out
}

func TestStuckReportSurvivesLostReply(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &silent{broken: &broken{Journal: memory.New(), down: map[string]bool{}}}
		var seen alerts
		r := newSagaRig(t, store, impatient(&seen))
		r.have(t, "1", 100)
		store.set("2", true)
		now := r.remit(t, "r", "2", 30)
		var err error
		for err == nil && !now.Stuck {
			now, err = r.pollStatus(t)
		}
		if err != nil || !store.lost.Load() {
			t.Fatalf("got %+v, %v, want it stuck, and that answer lost", now, err)
		}

		ctx := within(t)
		for stuck := int64(0); stuck == 0; {
			if ctx.Err() != nil {
				t.Fatal("nobody was told that it is stuck")
			}
			stuck = seen.stuck.Load()
		}
	})
}

// fails is a router that fails each call with the next error.
type fails struct {
	sharding.Router

	errs []error
}

func (f *fails) RouteAsk(context.Context, string, string, *sharding.MethodDef, any) (any, error) {
	err := f.errs[0]
	f.errs = f.errs[1:]
	return nil, err
}

// The first reply is lost, and the retry cannot reach the owner. The first attempt may still have run.
func TestUncertainStartReportsMayHaveRun(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRig(t, memory.New(), bank.RemitConfig{})
	r.Router = &fails{errs: []error{sharding.Errorf(sharding.Lost, "cut"), sharding.Errorf(sharding.Unavailable, "nobody")}}
	_, err := r.remittances.Remit(within(t), "tenant-a", "r1", bank.Remit{Source: "1", Destination: "2", Amount: 1})
	if got := sharding.CodeOf(err); got != sharding.Lost {
		t.Errorf("got %v (%v), want %v", got, err, sharding.Lost)
	}
}

// onStuck calls a function when a remittance is stuck.
type onStuck struct {
	bank.NoEvents

	then func()
}

func (o onStuck) Stuck(bank.Stage) { o.then() }

// late is a store that blocks writes of a remittance's progress, and then fails them.
type late struct {
	*broken

	on   atomic.Bool
	over chan struct{}
}

func (l *late) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	progress := func(e journal.Event) bool { return e.Type == "moved" || e.Type == "tried" }
	if !l.on.Load() || !slices.ContainsFunc(batch, func(a journal.Append) bool { return slices.ContainsFunc(a.Events, progress) }) {
		return l.broken.Append(ctx, batch)
	}
	<-l.over
	l.on.Store(false)
	out := make([]journal.Result, len(batch))
	for i := range out {
		out[i].Err = journal.ErrUnavailable
	}
	return out
}

// A request that leaves the remitter idle requests passivation. An admin operation that is queued next must
// keep the remitter alive, even after the operation has returned.
func TestQueuedResolveKeepsRemitterAlive(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &late{broken: &broken{Journal: memory.New(), down: map[string]bool{}}, over: make(chan struct{})}
		var r *rig
		ordered := make(chan error, 1)
		r = newSagaRig(t, store, impatient(onStuck{then: func() { // the request has not returned yet
			store.set("2", false)
			store.on.Store(true)
			go func() {
				_, err := r.remittances.Resolve(within(t), "tenant-a", "r", bank.Resolve{Action: bank.Retry})
				ordered <- err
			}()
			time.Sleep(50 * time.Millisecond) // lets the operation be queued
		}}))
		r.have(t, "1", 100)
		store.set("2", true)
		ctx := within(t)
		begun := make(chan error, 1)
		go func() { // returns when stuck, or later if the admin operation arrives first
			_, err := r.remittances.Remit(ctx, "tenant-a", "r", bank.Remit{Source: "1", Destination: "2", Amount: 30})
			begun <- err
		}()
		if err := <-ordered; err != nil {
			t.Fatal(err)
		}

		close(store.over)
		for now, err := r.remittances.Status(ctx, "tenant-a", "r"); now.Stage != bank.Succeeded; now, err = r.pollStatus(t) {
			if err != nil {
				t.Fatalf("got %+v and %v, want it to have succeeded", now, err)
			}
		}

		if err := <-begun; err != nil {
			t.Errorf("the request: %v", err)
		}
	})
}

// restful is a router that detects when a remitter becomes idle.
type restful struct {
	sharding.Router

	// idle receives a value when that happens.
	idle chan struct{}
}

func (r restful) RouteTell(context.Context, string, string, *sharding.MethodDef, any) error {
	select {
	case r.idle <- struct{}{}:
	default:
	}
	return nil
}

// amnesiac is a router that loses the reply to begin.
type amnesiac struct {
	restful

	begun atomic.Bool
	// moves has a value when the remitter moves money.
	moves chan struct{}
	// next is the time of the next attempt that the book reports.
	next time.Time
}

func (a *amnesiac) RouteAsk(ctx context.Context, _, _ string, m *sharding.MethodDef, _ any) (any, error) {
	switch m.Name {
	case "begin":
		a.begun.Store(true)
		return nil, sharding.Errorf(sharding.Lost, "cut")
	case "status":
		if a.begun.Load() {
			now := time.Now()
			return legacy.Booked{Remittance: bank.Remittance{
				Stage: bank.Withdrawing, Remit: bank.Remit{Source: "1", Destination: "2", Amount: 1},
				Begun: now, Deadline: now.Add(time.Hour), Next: a.next, Sequence: 1,
			}}, nil
		}
		return legacy.Booked{}, nil
	case "bar":
		return legacy.Booked{}, nil
	}

	select {
	case a.moves <- struct{}{}:
	default:
	}
	return nil, sharding.Errorf(sharding.Unavailable, "nobody")
}

func (a *amnesiac) movesSoon(t *testing.T) {
	t.Helper()
	select {
	case <-a.moves:
	case <-within(t).Done():
		t.Error("nothing has moved")
	}
}

// remitter starts a remitter directly, with the given shard epoch.
func remitter(t *testing.T, r *seeded, epoch uint64, router sharding.Router) sharding.Behavior {
	t.Helper()
	b := r.Definition().New()
	a := &sharding.Activation{ID: "tenant-a/r", Assignment: &sharding.Assignment{Router: router, Generation: 1 << 40, Epoch: epoch}}
	if err := b.Start(t.Context(), a); err != nil {
		t.Fatal(err)
	}
	return b
}

// The remittance continues without another request.
func TestRemittanceContinuesAfterLostStartReply(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newSagaRig(t, memory.New(), bank.RemitConfig{})
	router := &amnesiac{restful: restful{idle: make(chan struct{}, 1)}, moves: make(chan struct{}, 1)}
	b := remitter(t, r.saga, 1, router)
	defer b.Stop(t.Context())
	<-router.idle
	_, err := b.Handle(t.Context(), &sharding.Call{Method: r.saga.Definition().Methods["remit"], Request: bank.Remit{Source: "1", Destination: "2", Amount: 1}})
	if sharding.CodeOf(err) != sharding.Lost {
		t.Errorf("got %v, want %s", err, sharding.Lost)
	}
	router.movesSoon(t)
}

func TestClockSkewDoesNotDelayRetry(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRig(t, memory.New(), bank.RemitConfig{Backoff: time.Millisecond})
	router := &amnesiac{next: time.Now().Add(time.Hour), moves: make(chan struct{}, 1)}
	router.begun.Store(true)
	b := remitter(t, r.saga, 1, router)
	defer b.Stop(t.Context())
	router.movesSoon(t)
}

// slow is a router that delays a call to the book until arrive is closed, and sends its result to answer.
type slow struct {
	restful

	method string
	// sent receives a value when the call is in flight.
	sent, arrive chan struct{}
	answer       chan error
}

func (s *slow) RouteAsk(ctx context.Context, typ, id string, m *sharding.MethodDef, q any) (any, error) {
	if m.Name != s.method {
		return s.Router.RouteAsk(ctx, typ, id, m, q)
	}
	go func() {
		<-s.arrive
		_, err := s.Router.RouteAsk(context.WithoutCancel(ctx), typ, id, m, q)
		s.answer <- err
	}()
	s.sent <- struct{}{}
	return nil, sharding.Errorf(sharding.Lost, "cut")
}

// A remitter's node is partitioned, and its successor finds no work and is forgotten. The first remitter's
// delayed request must be rejected, because no remitter would execute it.
func TestStaleRemitterRequestIsRejected(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, tt := range []struct {
		// method of the remitter, and the one of the book that it calls.
		method, book string
		request      any
		// stuck is whether there is a remittance, which is stuck.
		stuck bool
	}{
		{"remit", "begin", bank.Remit{Source: "1", Destination: "2", Amount: 30}, false},
		{"resolve", "resolve", legacy.Ordered{Action: bank.Retry}, true},
	} {
		t.Run(tt.method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &broken{Journal: memory.New(), down: map[string]bool{}}
				r := newSagaRig(t, store, impatient(nil))
				r.have(t, "1", 100)
				if tt.stuck {
					store.set("2", true)
					r.remit(t, "r", "2", 30)
				}

				cut := &slow{restful: restful{Router: r.Router}, method: tt.book, sent: make(chan struct{}, 1), arrive: make(chan struct{}), answer: make(chan error, 1)}
				first := remitter(t, r.saga, 1, cut)
				if _, err := first.Handle(t.Context(), &sharding.Call{Method: r.saga.Definition().Methods[tt.method], Request: tt.request}); sharding.CodeOf(err) != sharding.Lost {
					t.Errorf("got %v, want %s", err, sharding.Lost)
				}

				<-cut.sent
				first.Stop(t.Context())
				next := restful{Router: r.Router, idle: make(chan struct{}, 1)}
				second := remitter(t, r.saga, 2, next)
				<-next.idle
				second.Stop(t.Context())
				close(cut.arrive)
				if err := <-cut.answer; sharding.CodeOf(err) != sharding.Rejected {
					t.Errorf("what arrived late: got %v, want it refused", err)
				}

				now, err := r.remittances.Status(within(t), "tenant-a", "r")
				if (tt.stuck && (err != nil || !now.Stuck)) || (!tt.stuck && !errors.Is(err, bank.ErrNoRemittance)) {
					t.Errorf("status: got %+v, %v, want it as it was", now, err)
				}
			})
		})
	}
}

// A client repeats its requests, which alternately reach the saga and the workflow.
func TestSagaAndWorkflowMoveMoneyOnce(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, first := range map[string]bool{"begun before the update": false, "begun after it": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var updated atomic.Bool
			updated.Store(first)
			r := newRig(t, memory.New(), bank.RemitConfig{})
			r.saga.on = func() bool { return !updated.Load() }
			r.have(t, "1", 100)
			r.have(t, "full", bank.MaxBalance)
			for range 4 {
				if got := r.remit(t, "paid", "2", 30); got.Stage != bank.Succeeded || got.Withdrawal != 2 || got.Deposit != 1 {
					t.Errorf("updated %v: got %+v, want it to have succeeded with lines 2 and 1", updated.Load(), got)
				}
				if got := r.remit(t, "refused", "full", 30); got.Stage != bank.Failed || got.Reason != "excess-balance" || got.Refund == 0 {
					t.Errorf("updated %v: got %+v, want it to have failed for excess-balance after a refund", updated.Load(), got)
				}
				updated.Store(!updated.Load())
			}

			if got, want := r.balances(t, "1", "2", "full"), []int64{70, 30, bank.MaxBalance}; !slices.Equal(got, want) {
				t.Errorf("balances: got %v, want %v", got, want)
			}
		})
	}
}
