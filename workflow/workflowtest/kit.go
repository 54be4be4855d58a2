package workflowtest

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/testkit/stacks"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// fewShards is enough for one node.
	fewShards = 10
	// passivateAfter is the least idle time after which an entity leaves memory. A node looks
	// some hundred times for it, which would be most of the work in a virtual year.
	passivateAfter = 24 * time.Hour
	// leftWithin is longer than any attempt to reach an entity.
	leftWithin = time.Minute
)

// Kit runs workflows and entities. It implements sharding.Router, and embeds the testing.TB that was
// passed to New.
type Kit struct {
	testing.TB

	entities []sharding.Entity
	store    journal.Journal
	world    *shardtest.World
	// calls are made by the goroutine of the kit's own bubble, if it has one.
	calls  chan func()
	stalls stallWatch

	mu sync.Mutex
	// mismatch describes the first workflow whose function did not match its history.
	mismatch string
	// strictWaits is nil until StrictWaits is called.
	strictWaits *func(problem error)
	owner       *process
	plan        *crash
	// ended holds the complete histories of workflows that deleted replies when they finished.
	ended map[string][]byte
	// restarts after a planned crash, which the end of the test waits for.
	restarts sync.WaitGroup
}

// New returns a kit that hosts the given types. It fails the test if a type is invalid, or has fields
// whose values would not survive encoding.
func New(tb testing.TB, types ...sharding.Entity) *Kit {
	tb.Helper()
	k := &Kit{TB: tb, entities: types, store: memory.New(), ended: map[string][]byte{}}
	if inBubble() {
		tb.Cleanup(func() { k.stalls.closed.Store(true) })
		k.start(tb)
		return k
	}

	t, ok := tb.(*testing.T)
	if !ok {
		tb.Fatal("workflowtest: New needs a *testing.T, or a synctest bubble")
	}

	// The test is not in a bubble, so the kit runs in its own, and receives its work through k.calls.
	k.calls = make(chan func())
	ready, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		defer k.recoverDeadlock()
		synctest.Test(t, func(t *testing.T) {
			k.start(t)
			close(ready)
			// The channel was created outside the bubble, so virtual time does not advance during this wait.
			for call := range k.calls {
				call()
			}
		})
	}()
	select {
	case <-ready:
	case <-ended:
		tb.FailNow()
	}

	tb.Cleanup(func() {
		close(k.calls)
		k.awaitBubble(ended)
	})
	return k
}

// recoverDeadlock suppresses the panic of synctest if a blocked workflow has already failed the test. The goroutines of
// that workflow may wait forever.
func (k *Kit) recoverDeadlock() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mismatch != "" {
		_ = recover()
	}
}

// awaitBubble blocks until the kit's own bubble has closed done. If that has stalled, it fails the test and abandons the
// bubble.
func (k *Kit) awaitBubble(done <-chan struct{}) {
	if stall := k.stalls.await(done); stall != "" {
		k.stalls.closed.Store(true)
		k.Fatal(stall)
	}
}

// inBubble reports whether the caller's time is virtual.
func inBubble() (in bool) {
	defer func() { _ = recover() }()
	synctest.Wait() // panics outside
	return true
}

func (k *Kit) start(tb testing.TB) {
	tb.Helper()
	// This cleanup runs last, so that the calls of crashed processes can expire.
	tb.Cleanup(func() { <-time.After(leftWithin) })
	k.stalls.bubble = stacks.Bubble()
	k.world = shardtest.Empty(tb)
	tb.Cleanup(k.restarts.Wait) // runs before the world stops its nodes
	k.restart()
}

// bind returns the types as one process has them.
func (k *Kit) bind(p *process) []sharding.Entity {
	var out []sharding.Entity
	shared := services.NewWithBell() // so that projections need not poll

	p.policy = shared.Retries
	k.mu.Lock()
	p.policy.StrictWaits.Store(k.strictWaits)
	k.mu.Unlock()
	for _, e := range k.entities {
		if b, ok := e.(persistence.Bindable); ok {
			e = b.BindStore(p, persistence.BindOptions{Logger: slog.New(&mismatchHandler{k: k}), Steady: true, Services: shared, Shards: fewShards})
		}
		d := *e.Definition()
		if d.Shards == 0 {
			d.Shards = fewShards
		}
		d.StuckAfter = -1 // no operator could free it
		if d.PassivateAfter >= 0 {
			d.PassivateAfter = max(d.PassivateAfter, passivateAfter)
		}
		if err := errors.Join(d.WithDefaults().Validate(), roundtrip.Serious(d.Warnings)); err != nil {
			k.Fatal(err)
		}
		out = append(out, entity{&d})
	}
	return out
}

// entity is a type with another definition.
type entity struct{ d *sharding.Definition }

// Definition implements sharding.Entity.
func (e entity) Definition() *sharding.Definition { return e.d }

// restart crashes the current process and starts a new one that hosts everything.
func (k *Kit) restart() {
	p := &process{Journal: k.store, k: k}
	p.life, p.end = context.WithCancel(context.Background())
	next := k.world.Start(shardtest.Setup{Entities: k.bind(p)})
	k.mu.Lock()
	last := k.owner
	p.node, k.owner = next, p
	k.mu.Unlock()
	if last != nil {
		k.world.Kill(last.node)
	}
	k.world.Place()
	if last != nil {
		last.end()
		k.restarts.Go(last.node.End) // what is left of it would try again and again
	}
}

// route makes a call by the process that runs now, and by the next one when that crashes
// and the call may be repeated.
func (k *Kit) route(ctx context.Context, entityType, id string, repeats bool, call func(context.Context, sharding.Router) error) error {
	for {
		k.mu.Lock()
		p := k.owner
		k.mu.Unlock()
		attempt, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(p.life, cancel)
		err := call(attempt, p.node)
		stop()
		cancel()
		switch {
		case p.life.Err() == nil || ctx.Err() != nil:
			return err
		case !repeats && sharding.MayHaveRun(err):
			return &sharding.Error{Code: sharding.Lost, Type: entityType, ID: id, Err: errCut}
		}
	}
}

// runInBubble runs f in the kit's synctest bubble.
func (k *Kit) runInBubble(f func()) {
	if k.calls == nil {
		f()
		return
	}
	if k.stalls.closed.Load() {
		k.FailNow()
	}
	done := make(chan struct{})
	k.calls <- func() { defer close(done); f() }
	k.awaitBubble(done)
}

// Now returns the kit's virtual time.
func (k *Kit) Now() (now time.Time) {
	k.runInBubble(func() { now = time.Now() })
	return now
}

// Advance moves the kit's clock forward by d, and runs everything that becomes due.
func (k *Kit) Advance(d time.Duration) { k.runInBubble(func() { <-time.After(d) }) }

// Patience is called by package workflow; tests do not need it. A workflow type's Wait
// method polls for the result, and Patience returns how long each poll may block. The kit
// returns a long duration so that waiting for many days of virtual time needs few polls.
// Each poll costs real time.
func (k *Kit) Patience() time.Duration { return time.Hour }

// StrictWaits suspends every later workflow at each wait and replays it afterwards, as a node does
// when it is short of memory. The test fails if a Go timer cancels the context of a wait, or if a replay
// restarts a timeout. Call it before starting workflows. It also applies to [Kit.CrashEverywhere].
func (k *Kit) StrictWaits() {
	report := func(problem error) { k.Error(problem) }
	k.mu.Lock()
	defer k.mu.Unlock()
	k.strictWaits = &report
	k.owner.policy.StrictWaits.Store(k.strictWaits)
}

// Crash kills the simulated process that runs the workflows and entities, and starts a new one.
func (k *Kit) Crash() { k.runInBubble(k.restart) }

// Journal returns the kit's store.
func (k *Kit) Journal() journal.Journal { return k.store }

// RouteAsk implements sharding.Router. The time remaining until the deadline of ctx is measured on the
// kit's clock.
func (k *Kit) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) (reply any, err error) {
	k.mu.Lock()
	misfit := k.mismatch
	k.mu.Unlock()
	if misfit != "" { // Wait would block forever
		return nil, &sharding.Error{Code: sharding.Unreadable, Type: entityType, ID: id, Err: errors.New(misfit)}
	}

	left := timeLeft(ctx)
	ctx = k.ensureCommandID(ctx, m)
	k.runInBubble(func() {
		ctx, cancel := k.bubbleContext(ctx, left)
		defer cancel()
		_, identified := sharding.CommandIDFrom(ctx)
		err = k.route(ctx, entityType, id, identified || m.ReadOnly, func(ctx context.Context, r sharding.Router) (err error) {
			reply, err = r.RouteAsk(ctx, entityType, id, m, request)
			return err
		})
	})
	return reply, err
}

// RouteTell implements sharding.Router.
func (k *Kit) RouteTell(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) (err error) {
	left := timeLeft(ctx)
	k.runInBubble(func() {
		ctx, cancel := k.bubbleContext(ctx, left)
		defer cancel()
		err = k.route(ctx, entityType, id, false, func(ctx context.Context, r sharding.Router) error {
			return r.RouteTell(ctx, entityType, id, m, request)
		})
	})
	return err
}

// bubbleContext returns a context for the kit's bubble, because one from outside does not use virtual time.
func (k *Kit) bubbleContext(ctx context.Context, left time.Duration) (context.Context, context.CancelFunc) {
	if k.calls == nil {
		return ctx, func() {}
	}
	return context.WithTimeout(context.WithoutCancel(ctx), left)
}

// timeLeft returns the time until the deadline, on the caller's clock.
func timeLeft(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return max(time.Until(deadline), 0)
	}
	return sharding.DefaultTimeout
}
