package owners

import (
	"context"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/wrap"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// idle is an entity that does nothing.
type idle struct{}

func (idle) Start(context.Context, *sharding.Activation) error   { return nil }
func (idle) Handle(context.Context, *sharding.Call) (any, error) { return nil, nil }
func (idle) Stop(context.Context)                                {}
func at(node string, valid func() bool) *sharding.Activation {
	return &sharding.Activation{ID: "7", Assignment: &sharding.Assignment{Type: "account", Node: node, Epoch: 3, Valid: valid}}
}

// registry returns one that is served, and a node's way to it.
func registry(t *testing.T) (*Registry, func() *reporter) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	r := &Registry{}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- r.Serve(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	processes := 0
	return r, func() *reporter {
		processes++
		return &reporter{addr: l.Addr().String(), process: strconv.Itoa(processes)}
	}
}

// activate starts an entity of a node.
func activate(t *testing.T, to *reporter, node string, valid func() bool) *behavior {
	t.Helper()
	b := &behavior{Behavior: wrap.Behavior{Behavior: idle{}}, to: to}
	if err := b.Start(t.Context(), at(node, valid)); err != nil {
		t.Fatal(err)
	}
	return b
}

func calls(t *testing.T, b *behavior, n int) {
	t.Helper()
	for range n {
		if _, err := b.Handle(t.Context(), &sharding.Call{}); err != nil {
			t.Fatal(err)
		}
	}
}

func always() bool { return true }

func TestTwoOwnersAreFound(t *testing.T) {
	r, node := registry(t)
	one, other := activate(t, node(), "one", always), activate(t, node(), "other", always)
	calls(t, one, 1)
	calls(t, other, 1)
	calls(t, one, 1)
	one.Stop(t.Context())
	other.Stop(t.Context())
	got := r.Overlaps()
	if len(got) != 1 || got[0].Entity != "account/7" {
		t.Fatalf("got %v, want one overlap of account/7", got)
	}
	if !slices.IsSorted([]string{got[0].One, got[0].Other}) {
		t.Errorf("got %v, want the first owner first", got[0])
	}
}

func TestOwnersInTurnAreNoOverlap(t *testing.T) {
	r, node := registry(t)
	for _, name := range []string{"one", "other", "one"} {
		b := activate(t, node(), name, always)
		calls(t, b, 3)
		b.Stop(t.Context())
	}
	if got := r.Overlaps(); len(got) != 0 {
		t.Errorf("got %v, want none", got)
	}
	if got, want := r.Summary(), (Summary{Entities: 1, Activations: 3, Touches: 9, Proofs: 9}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A process is held right before its message leaves; when it goes on, its message
// reaches the registry in the middle of the next owner's time. It sees then that it
// is no longer the owner, and has proved nothing by it.
func TestPausedOwnerIsNoSecondOne(t *testing.T) {
	r, node := registry(t)
	valid := true
	paused := activate(t, node(), "paused", func() bool { return valid })
	calls(t, paused, 2)
	next := activate(t, node(), "next", always)
	calls(t, next, 2)
	valid = false
	calls(t, paused, 1)
	paused.Stop(t.Context())
	calls(t, next, 1)
	next.Stop(t.Context())
	if got := r.Overlaps(); len(got) != 0 {
		t.Errorf("got %v, want none", got)
	}
}

// What an owner has sent on several connections before it was cut off arrives when
// it is back, in any order, long after another one has taken its place.
func TestLateMessagesProveNoOverlap(t *testing.T) {
	r := &Registry{}
	old := func(touch, was uint64) {
		r.recordMessage(message{Entity: "e", Activation: "old", Touch: touch, Was: was})
	}
	next := func(touch, was uint64) {
		r.recordMessage(message{Entity: "e", Activation: "next", Touch: touch, Was: was})
	}
	old(1, 0)
	old(3, 0)
	next(1, 0)
	next(2, 1)
	old(2, 1) // late
	old(4, 3) // late, too, and it says that touch 3 was one of an owner
	next(3, 2)
	if got := r.Overlaps(); len(got) != 0 {
		t.Errorf("got %v, want none", got)
	}
	if got, want := r.Summary(), (Summary{Entities: 1, Activations: 2, Touches: 6, Proofs: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	old(5, 4) // an answer after that moment, from one who owns it still
	old(6, 5)
	next(4, 3)
	if got := r.Overlaps(); len(got) != 1 {
		t.Errorf("two that are both proved now: got %v, want one", got)
	}
}

func TestWithoutARegistryEntitiesRun(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	b := activate(t, &reporter{addr: addr}, "one", always)
	calls(t, b, 3)
	b.Stop(t.Context())
	if b.was != 0 {
		t.Error("an owner is proved that nobody has heard of")
	}
}

// A node finds the workflows that do not go on by what their type is.
func TestWatchedKeepsWorkflowInterfaces(t *testing.T) {
	payments := workflow.New("payment", func(context.Context, *workflow.Run, int) (int, error) { return 0, nil })
	e := Watched(payments, "127.0.0.1:1")
	if _, ok := e.(workflow.Hosted); !ok {
		t.Errorf("got a %T, want a type of workflows", e)
	}

	b, ok := e.(persistence.Bindable)
	if !ok {
		t.Fatalf("got a %T, want a durable type", e)
	}
	bound := b.BindStore(memory.New(), persistence.BindOptions{})
	if _, ok := workflow.StatsOf(bound); !ok {
		t.Error("a node cannot count them")
	}
	if _, ok := bound.Definition().New().(*behavior); !ok {
		t.Error("they do not report to the registry")
	}
}

// Chaos runs must use batched writes, as contended entities do in production.
func TestWatchedEntityBatches(t *testing.T) {
	accounts := persistence.NewType("account", func(sum, n int) int { return sum + n })
	persistence.Handle(accounts, "deposit", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	d := (&watched{Bindable: accounts, to: &reporter{}}).BindStore(memory.New(), persistence.BindOptions{}).Definition()
	if b, ok := d.New().(sharding.Batcher); !ok || !b.Batches(d.Methods["deposit"]) {
		t.Error("a watched entity does not batch its commands")
	}
}
