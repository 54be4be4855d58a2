package persistencetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// All shards have this assignment.
const (
	generation = 1
	epoch      = 1
	node       = "persistencetest"
)

// maxRounds ends Advance for an entity whose reminders always set new ones.
const maxRounds = 10_000

// Kit runs the entities of one type in a test, one call at a time. It implements
// sharding.Router. The kit loads the entity from its store for every call, as if the entity
// had just been evicted from memory.
type Kit[S, E any] struct {
	t     testing.TB
	typ   *persistence.Type[S, E]
	store *memory.Store
	def   sharding.Definition
	// router runs the calls. It may be used only while mu is held.
	router   sharding.Router
	mistakes invariant.Mistakes

	mu sync.Mutex
	// others is the router for calls to other types.
	others sharding.Router
	// now is the time of the kit's clock.
	now time.Time
	// seen is the number of events of each entity that Given and Then have already used.
	seen map[string]uint64
	// last is the number of its last event. checked is the last event at which check has replayed it.
	last, checked map[string]uint64
}

// New returns a kit with an empty store. The test fails if the type is not valid, or if
// one of its Go types has a field that its codec cannot preserve.
func New[S, E any](tb testing.TB, typ *persistence.Type[S, E]) *Kit[S, E] {
	tb.Helper()
	k := &Kit[S, E]{t: tb, typ: typ, store: memory.New(), seen: map[string]uint64{}, last: map[string]uint64{}, checked: map[string]uint64{}, now: time.Now().UTC().Truncate(time.Millisecond)}
	k.bind()
	if err := errors.Join(k.def.Validate(), roundtrip.Serious(k.def.Warnings)); err != nil {
		tb.Fatal(err)
	}
	def := k.def
	def.New = func() sharding.Behavior { return k.def.New() } // bind replaces the definition
	k.router = sharding.NewTestRouter(&def, sharding.Assignment{
		Generation: generation, Epoch: epoch, Node: node,
		StopShard: func(cause error) { tb.Errorf("entity type %q: fenced: %v", def.Name, cause) },
	}, k.routerFor)
	k.checkAtCleanup(tb)
	return k
}

// checkAtCleanup checks all entities again at the end of the test.
func (k *Kit[S, E]) checkAtCleanup(tb testing.TB) {
	defer func() { _ = recover() }() // an example may have its own testing.TB without Cleanup
	tb.Cleanup(k.checkAll)
}

// bind binds the type again, so that it claims its shards again.
func (k *Kit[S, E]) bind() {
	k.def = k.typ.BindStore(k.store, persistence.BindOptions{
		Services: services.New(),
		Now:      func() time.Time { return k.now },
		Check: func(problem error) {
			if k.mistakes.Add(problem) {
				k.t.Errorf("entity type %q: %v", k.typ.Definition().Name, problem)
			}
		},
	}).Definition().WithDefaults()
}

// Now returns the kit's time, in whole milliseconds. Only Advance changes it.
func (k *Kit[S, E]) Now() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.now
}

// Advance moves the kit's clock forward and fires the reminders that are due by the new
// time. Advance checks the reminders of every entity that has been called or has received
// events from Given. If a reminder fails, the test fails.
func (k *Kit[S, E]) Advance(d time.Duration) {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now = k.now.Add(d)
	m := k.def.Methods[persistence.RemindMethod]
	if m == nil {
		return
	}

	for _, id := range slices.Sorted(maps.Keys(k.seen)) {
		// One call may not fire all reminders that are due.
		for range maxRounds {
			before := k.seq(id)
			if _, err := k.router.RouteAsk(k.t.Context(), k.def.Name, id, m, struct{}{}); err != nil {
				k.t.Errorf("entity %q: %v", id, err)
				break
			}
			if k.seq(id) == before {
				break
			}
		}
		k.check(id)
	}
}

// Store returns the kit's store.
func (k *Kit[S, E]) Store() journal.Journal { return k.store }

// Given adds past events to an entity.
func (k *Kit[S, E]) Given(id string, events ...E) {
	k.t.Helper()
	encoded, err := k.typ.EncodeEvents(events...)
	if err != nil {
		k.t.Fatal(err)
	}
	k.Append(id, encoded...)
}

// Append is like [Kit.Given], but takes events in the encoded form that a journal stores. Use it, for
// example, to add events that an older version of the program wrote.
func (k *Kit[S, E]) Append(id string, encoded ...journal.Event) {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	before, st := k.seq(id), k.stream(id)
	token, err := k.store.Claim(k.t.Context(), st.Shard, generation, epoch, node)
	if err != nil {
		k.t.Fatal(err)
	}
	results := k.store.Append(k.t.Context(), []journal.Append{{Stream: st, Token: token, Expected: before, Events: encoded}})
	if err := results[0].Err; err != nil {
		k.t.Fatal(err)
	}
	k.seen[id] = results[0].Seq
	k.bind()
	k.check(id)
}

// Then fails the test unless exactly these events were stored since the last Given or Then.
func (k *Kit[S, E]) Then(id string, want ...E) {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	got := []E{}
	for rec, err := range k.typ.History(k.t.Context(), k.store, id, k.seen[id]) {
		if err != nil {
			k.t.Fatal(err)
		}
		got = append(got, rec.Event)
		k.seen[id] = rec.Seq
	}
	if d := valuediff.Compare(got, want); d != nil {
		k.t.Errorf("entity %q: got events %s\nwant %s\n%s", id, valuediff.Text(got), valuediff.Text(want), d.Says("is", "should be"))
	}
}

// State returns the entity's state in the store.
func (k *Kit[S, E]) State(id string) persistence.Result[S] {
	k.t.Helper()
	r, err := k.typ.Load(k.t.Context(), k.store, id)
	if err != nil {
		k.t.Fatal(err)
	}
	return r
}

// RouteAsk implements sharding.Router.
func (k *Kit[S, E]) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) (any, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	steps := []sharding.Step{{Type: entityType, ID: id}}
	if m.Transaction != nil {
		steps = m.Transaction.Steps
	}

	for _, s := range steps {
		if s.Type != k.def.Name && s.Type != k.def.Renamed {
			return nil, &sharding.Error{Code: sharding.UnknownType, Type: s.Type, ID: s.ID, Err: fmt.Errorf("the kit runs %q", k.def.Name)}
		}
	}

	for _, s := range steps {
		if _, ok := k.seen[s.ID]; !ok {
			k.seen[s.ID] = 0
		}
	}

	reply, err := k.router.RouteAsk(ctx, entityType, id, m, request)
	for _, s := range steps {
		k.check(s.ID)
	}
	return reply, err
}

// RouteTell implements sharding.Router. It returns after the call has run.
func (k *Kit[S, E]) RouteTell(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) error {
	_, err := k.RouteAsk(ctx, entityType, id, m, request)
	if errors.Is(err, sharding.ErrStop) || sharding.CodeOf(err) == sharding.Rejected {
		return nil
	}
	return err
}

// check compares the states that a node may get for the entity in different ways. That takes longer the more
// events it has. So a long history is checked only after it has grown by a tenth, and at the end of the test.
func (k *Kit[S, E]) check(id string) {
	k.t.Helper()
	seq, last := k.seq(id), k.checked[id]
	if seq > last && seq-last <= last/10 {
		return
	}
	k.checked[id] = seq
	k.verify(id)
}

func (k *Kit[S, E]) stream(id string) journal.Stream {
	return journal.Stream{Shard: journal.Shard{Type: k.def.Name, Index: sharding.ShardOf(id, k.def.Shards)}, ID: id}
}

// seq returns the number of an entity's last event, without a replay.
func (k *Kit[S, E]) seq(id string) uint64 {
	k.t.Helper()
	for more := true; more; {
		page, err := k.store.Read(context.WithoutCancel(k.t.Context()), k.stream(id), k.last[id], 0)
		if err != nil {
			k.t.Fatal(err)
		}
		k.last[id] = max(k.last[id], page.Forgotten)
		if n := len(page.Events); n > 0 {
			k.last[id] = page.Events[n-1].Seq
		}
		more = page.More
	}
	return k.last[id]
}

func (k *Kit[S, E]) verify(id string) {
	k.t.Helper()
	if err := k.typ.Verify(context.WithoutCancel(k.t.Context()), k.store, id); err != nil {
		k.t.Error(err)
	}
}

// checkAll checks entities with new events since their last check.
func (k *Kit[S, E]) checkAll() {
	k.t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(k.checked)) {
		if k.seq(id) > k.checked[id] {
			k.verify(id)
		}
	}
}
