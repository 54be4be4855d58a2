package holdfasttest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func onOneNode(t *testing.T, test func(*holdfasttest.Cluster, *admission.Memory), entities ...sharding.Entity) {
	t.Helper()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: entities}, func(c *holdfasttest.Cluster) {
		test(c, services.Of(c.Node(0)).Gate.Memory())
	})
}

// askEach sends q to the entities 0 to n-1, and checks their replies.
func askEach(c *holdfasttest.Cluster, m sharding.Method[int, int], n, q, want int) {
	c.Helper()
	for i := range n {
		if got, err := m.Ask(c.Context(), c.Node(0), fmt.Sprint(i), q); err != nil || got != want {
			c.Fatalf("entity %d: got %d, %v, want %d", i, got, err, want)
		}
	}
}

func inMemoryCounter() (*sharding.Type[int], sharding.Method[int, int]) {
	typ := sharding.NewType[int]("volatile")
	return typ, sharding.Handle(typ, "add", func(n *int, d int) (int, error) { *n += d; return *n, nil })
}

func wantMemoryShort(c *holdfasttest.Cluster, text string) {
	c.Helper()
	found := c.Node(0).Problems(c.Context()).Problems
	if !slices.ContainsFunc(found, func(p problems.Problem) bool { return p.Kind == problems.MemoryShort && strings.Contains(p.What, text) }) {
		c.Errorf("got %+v, want memory-short with %q", found, text)
	}
}

// Pressure evicts idle durable entities. It costs no state, cancels no timer and repeats no step.
func TestMemoryPressureEvictsOnlyIdleDurableEntities(t *testing.T) {
	t.Parallel()
	plain, addPlain := counterType("plain")
	limited, addLimited := counterType("limited")
	limited.Passivation.MaxEntities = 100
	pinned, addPinned := counterType("pinned")
	pinned.PassivateAfter = -1
	remembered, addRemembered := counterType("remembered")
	remembered.Remember, remembered.PassivateAfter = true, time.Hour
	volatile, addVolatile := inMemoryCounter()
	timed, addTimed := counterType("timed")
	arm := persistence.HandleResult(timed, "arm", func(ctx context.Context, _ persistence.Result[int], _ int) ([]int, error) {
		return nil, sharding.StartTimer(ctx, sharding.Timer{Name: "tick", After: 3 * time.Second, Repeat: true, Method: addTimed.Name(), Request: 1})
	}, func(r persistence.Result[int]) int { return r.State })
	var attempts atomic.Int64
	jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, _ int) (int64, error) {
		return workflow.Step(ctx, w, "work", func(context.Context) (int64, error) {
			defer time.Sleep(5 * time.Second)
			return attempts.Add(1), nil
		})
	})
	onOneNode(t, func(c *holdfasttest.Cluster, memory *admission.Memory) {
		const n = 10
		adds := []sharding.Method[int, int]{addPlain, addLimited, addPinned, addRemembered, addVolatile}
		for _, add := range adds {
			askEach(c, add, n, 1, 1)
		}

		askEach(c, arm, n, 0, 0)
		if err := jobs.Start(c.Context(), c.Node(0), "a", 0); err != nil {
			c.Fatal(err)
		}
		memory.Force(admission.Evicting)
		time.Sleep(10 * time.Second)
		for name, want := range map[string]int{"plain": 0, "limited": 0, "pinned": n, "remembered": n, "volatile": n, "timed": n} {
			if s := c.Node(0).Stats()[name]; s.Entities != want || int(s.Shed) != n-want || (s.Bytes == 0) != (want == 0) {
				c.Errorf("%s: got %d entities of %d bytes and %d evictions, want %d entities", name, s.Entities, s.Bytes, s.Shed, want)
			}
		}

		askEach(c, addTimed, n, 0, 3)
		for _, add := range adds {
			askEach(c, add, n, 1, 2)
		}
		if got, err := jobs.Wait(c.Context(), c.Node(0), "a"); err != nil || attempts.Load() != 1 {
			c.Errorf("got %d, %v after %d attempts, want one attempt", got, err, attempts.Load())
		}
	}, plain, limited, pinned, remembered, volatile, timed, jobs)
}

// A node without room rejects new activations, but completes the work that it has accepted.
func TestMemoryPressureRejectsOnlyNewWork(t *testing.T) {
	t.Parallel()
	full, add := counterType("full")
	full.PassivateAfter = -1
	var due time.Time
	var reminded atomic.Bool
	persistence.Remind(full, func(n int) []persistence.Reminder {
		if n >= 0 {
			return nil
		}
		return []persistence.Reminder{{Name: "reset", Due: due}}
	}, func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) {
		reminded.Store(true)
		return []int{0}, nil
	})
	leave := persistence.HandleResult(full, "leave", func(ctx context.Context, _ persistence.Result[int], n int) ([]int, error) {
		return []int{n}, sharding.Passivate(ctx)
	}, func(r persistence.Result[int]) int { return r.State })
	other, addOther := counterType("other")
	volatile, addVolatile := inMemoryCounter()
	forward := sharding.HandleContext(volatile, "forward", func(ctx context.Context, _ string, _ *int, n int) (int, error) {
		return add.Ask(ctx, sharding.RouterOf(ctx), "nested", n)
	})
	onOneNode(t, func(c *holdfasttest.Cluster, memory *admission.Memory) {
		ctx, node := c.Context(), c.Node(0)
		askEach(c, add, 60, 1, 1)
		askEach(c, addVolatile, 40, 1, 1)
		due = time.Now().Add(5 * time.Second)
		if _, err := leave.Ask(ctx, node, "reminded", -1); err != nil {
			c.Fatal(err)
		}

		memory.Force(admission.Rejecting)
		for _, m := range []sharding.Method[int, int]{add, addVolatile} {
			if _, err := m.Ask(ctx, node, "cold", 1); sharding.CodeOf(err) != sharding.Overloaded || !errors.Is(err, admission.ErrMemory) {
				c.Errorf("got %v, want a rejection for lack of memory", err)
			}
			askEach(c, m, 40, 1, 2)
		}

		askEach(c, addOther, 100, 1, 1)
		askEach(c, forward, 1, 1, 1)
		if err := errors.Join(add.Tell(ctx, node, "told", 1), persistence.Transact(ctx, node, add.On("0", 1, nil), add.On("joined", 1, nil))); err != nil {
			c.Error(err)
		}

		time.Sleep(10 * time.Second)
		if n, err := add.Ask(ctx, node, "told", 0); n != 1 || !reminded.Load() {
			c.Errorf("got %d, %v after the tell, and reminded = %t; want 1 and true", n, err, reminded.Load())
		}
		wantMemoryShort(c, "largest entity types are full (")

		// A short peak only delays a call, and the rejected call has not run.
		time.AfterFunc(300*time.Millisecond, func() { memory.Force(admission.NoPressure) })
		if n, err := add.Ask(ctx, node, "cold", 1); n != 1 {
			c.Errorf("got %d, %v, want 1", n, err)
		}
	}, full, other, volatile)
}

func TestMemoryReloadsAreReported(t *testing.T) {
	t.Parallel()
	counters, add := counterType("counter")
	onOneNode(t, func(c *holdfasttest.Cluster, memory *admission.Memory) {
		memory.Force(admission.Evicting)
		for i := range 40 {
			askEach(c, add, 25, 1, i+1)
			if got := c.Node(0).Stats()["counter"].Reloaded; i == 0 && got != 0 {
				c.Errorf("got %d reloads of new entities", got)
			}
			time.Sleep(time.Second)
		}
		wantMemoryShort(c, "has just evicted")
	}, counters)
}

// A state without a Size method counts with its encoded length, after writes and after a load.
func TestMemoryEstimates(t *testing.T) {
	t.Parallel()
	text := func(_ string, n int) ([]string, error) { return []string{strings.Repeat("x", n)}, nil }
	replace := func(_, next string) string { return next }
	for name, tt := range map[string]struct {
		typ   *persistence.Type[string, string]
		every int
		want  int64
	}{
		"durable state":      {persistence.NewState[string]("text"), 0, 10_000},
		"events":             {persistence.NewType("text", replace), 0, 50_000},
		"snapshot and event": {persistence.NewType("text", replace), 4, 20_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tt.typ.SnapshotEvery = tt.every
			write := persistence.Handle(tt.typ, "write", text, func(s string) int { return len(s) })
			read := persistence.Query(tt.typ, "read", func(s string, _ int) (int, error) { return len(s), nil })
			onOneNode(t, func(c *holdfasttest.Cluster, memory *admission.Memory) {
				check := func(when string, want int64) {
					if got := c.Node(0).Stats()["text"].Bytes; got < want || got > want+1000 {
						c.Errorf("after %s: got %d bytes, want about %d", when, got, want)
					}
				}
				for range 5 {
					askEach(c, write, 1, 10_000, 10_000)
				}
				check("the writes", tt.want)
				memory.Force(admission.Evicting)
				time.Sleep(time.Second)
				memory.Force(admission.NoPressure)
				check("the eviction", 0)
				askEach(c, read, 1, 0, 10_000)
				check("the load", tt.want)
			}, tt.typ)
		})
	}
}

// Running workflows may exceed the limits, and finished ones count with their histories. If the entity
// retried busy entities without a delay, virtual time would stand still.
func TestMemoryLimitsOfWorkflows(t *testing.T) {
	t.Parallel()
	jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, size int) (int, error) {
		page, err := workflow.Step(ctx, w, "fetch", func(context.Context) (string, error) {
			time.Sleep(5 * time.Second)
			return strings.Repeat("x", size), nil
		})
		return len(page), err
	})
	jobs.Passivation = sharding.Passivation{MaxEntities: 20, MaxBytes: 100_000}
	onOneNode(t, func(c *holdfasttest.Cluster, _ *admission.Memory) {
		const n = 100
		for i := range n {
			if err := jobs.Start(c.Context(), c.Node(0), fmt.Sprint(i), 20_000); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		if got := c.Node(0).Stats()["job"].Entities; got != n {
			c.Errorf("got %d running workflows in memory, want %d", got, n)
		}
		time.Sleep(10 * time.Second)
		if got := c.Node(0).Stats()["job"].Entities; got > 5 {
			c.Errorf("got %d finished workflows in memory, want at most 5", got)
		}
	}, jobs)
}
