package reports_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var (
	accounts = persistence.NewType("account", func(balance, n int) int { return balance + n })
	balance  = persistence.Query(accounts, "balance", func(b, _ int) (int, error) { return b, nil })
	add      = persistence.Handle(accounts, "add", func(b, n int) ([]int, error) {
		if b+n < 0 {
			return nil, sharding.Reject("overdrawn")
		}
		return []int{n}, nil
	}, func(b int) int { return b })

	loans = persistence.NewState[time.Time]("loan")
	lend  = persistence.Update(loans, "lend", func(_ time.Time, seconds int) (time.Time, error) {
		if seconds == 0 {
			return time.Time{}, nil
		}
		return time.Now().Add(time.Duration(seconds) * time.Second), nil
	}, time.Time.IsZero)

	tills = sharding.NewType[int]("till")
	do    = sharding.HandleContext(tills, "do", operateTill)

	payouts = workflow.New("payout", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return add.Ask(ctx, w, "w", n)
	})
)

func operateTill(ctx context.Context, _ string, _ *int, what string) (int, error) {
	switch what {
	case "fail":
		return 0, errors.New("jammed")
	case "panic":
		panic("jammed")
	case "exit":
		runtime.Goexit()
	case "timer":
		return 0, sharding.StartTimer(ctx, sharding.Timer{Name: "t", After: time.Second, Method: "do", Request: "fail"})
	}
	return 0, sharding.Later(func(reply func(any, error)) {
		time.AfterFunc(time.Second, func() { reply(nil, sharding.Reject("closed")) })
	})
}

func TestMain(m *testing.M) {
	invariant.Enable()
	persistence.Remind(loans, func(due time.Time) []persistence.Reminder {
		if due.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "due", Due: due}}
	}, func(context.Context, persistence.Result[time.Time], persistence.Reminder) ([]time.Time, error) {
		return []time.Time{{}}, nil
	})
	m.Run()
}

func run(t *testing.T, after func(context.Context, sharding.FinishedCall), f func(*holdfasttest.Cluster)) {
	slowtest.Skip(t)
	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Entities: []sharding.Entity{accounts, loans, tills, payouts},
		Configure: func(_ int, c *holdfast.Config) { c.AfterCall = after },
	}, f)
}

func TestAfterCallForEachKindOfCall(t *testing.T) {
	var mu sync.Mutex
	var got []string
	run(t, func(_ context.Context, c sharding.FinishedCall) {
		line := fmt.Sprintf("%s/%s %s(%v) %s", c.Type, c.ID, c.Method, c.Request, cmp.Or(sharding.CodeOf(c.Err), "ok"))
		switch {
		case c.ReadOnly:
			line += " query"
		case c.CommandID == "key":
			line += " key"
		case bytes.Contains(c.Stack, []byte("operateTill")):
			line += " stack"
		case c.Duration >= time.Second:
			line += " slow"
		}
		mu.Lock()
		defer mu.Unlock()
		got = append(got, line)
	}, func(c *holdfasttest.Cluster) {
		ctx := c.Context()
		want := func(name string, lines ...string) {
			time.Sleep(5 * time.Second)
			mu.Lock()
			defer mu.Unlock()
			slices.Sort(got)
			if !slices.Equal(got, lines) {
				t.Errorf("%s: got %q, want %q", name, got, lines)
			}
			got = nil
		}
		want("start")

		for range 2 {
			_, _ = add.Ask(sharding.CommandID(ctx, "key"), c, "a", 5)
		}
		want("repeated command", "account/a add(5) ok key", "account/a add(5) ok key")

		_, _ = balance.Ask(ctx, c, "a", 0)
		want("query", "account/a balance(0) ok query")

		_ = persistence.Transact(ctx, c, add.On("a", -1, nil), add.On("b", 1, nil))
		want("transaction", "account/a add(-1) ok", "account/b add(1) ok")

		_ = persistence.Transact(ctx, c, add.On("a", 9, nil), add.On("b", -9, nil))
		want("rolled back", "account/a add(9) rejected", "account/b add(-9) rejected")

		_ = persistence.Transact(ctx, c, add.On("a", 2, nil), payouts.StartOn("p", 3))
		want("workflow", "account/a add(2) ok", "account/w add(3) ok")

		_, _ = lend.Ask(ctx, c, "l", 1)
		want("reminder", "loan/l "+persistence.RemindMethod+"({}) ok", "loan/l lend(1) ok")

		_, _ = lend.Ask(ctx, c, "l", 1)
		_, _ = lend.Ask(ctx, c, "l", 0)
		// A node makes this call if its index is outdated, for example after a crash.
		if _, err := c.RouteAsk(ctx, "loan", "l", loans.Definition().Methods[persistence.RemindMethod], struct{}{}); err != nil {
			c.Error(err)
		}
		want("removed reminder", "loan/l lend(0) ok", "loan/l lend(1) ok")

		for range 50 {
			_ = add.Tell(ctx, c, "a", 1)
		}
		want("batch", slices.Repeat([]string{"account/a add(1) ok"}, 50)...)

		for range 20 {
			_ = do.Tell(ctx, c, "t", "fail")
		}
		want("tells", slices.Repeat([]string{"till/t do(fail) failed"}, 20)...)

		_, _ = do.Ask(ctx, c, "t", "panic")
		want("panic", "till/t do(panic) failed stack")

		_, _ = do.Ask(ctx, c, "t", "exit")
		want("Goexit", "till/t do(exit) failed stack")

		_, _ = do.Ask(ctx, c, "t", "timer")
		want("timer", "till/t do(fail) failed", "till/t do(timer) ok")

		_, _ = do.Ask(ctx, c, "t", "later")
		want("deferred reply", "till/t do(later) rejected slow")

		for node := range 3 {
			c.Replace(node)
		}
		want("update")
	})
}

func TestFaultyAfterCallIsHarmless(t *testing.T) {
	run(t, func(ctx context.Context, c sharding.FinishedCall) {
		if holdfast.NodeOf(ctx) == nil {
			t.Error("the context has no node")
		}
		if _, err := add.Ask(ctx, sharding.RouterOf(ctx), c.ID, 100); err == nil || sharding.MayHaveRun(err) {
			t.Errorf("got %v for a call from AfterCall, want it to fail without running", err)
		}
		panic("mistake")
	}, func(c *holdfasttest.Cluster) {
		for want := 1; want <= 3; want++ {
			if got, err := add.Ask(c.Context(), c, "a", 1); got != want {
				c.Errorf("got %d, %v, want %d", got, err, want)
			}
		}
	})
}

func TestBlockedAfterCallIsStuck(t *testing.T) {
	run(t, func(_ context.Context, c sharding.FinishedCall) {
		if c.ID == "blocked" {
			time.Sleep(30 * time.Second)
		}
	}, func(c *holdfasttest.Cluster) {
		time.Sleep(5 * time.Second)
		_ = add.Tell(c.Context(), c, "blocked", 1)
		time.Sleep(15 * time.Second)
		stuck := 0
		for node := range 3 {
			stuck += len(c.Node(node).StuckEntities())
		}
		if _, err := add.Ask(c.Context(), c, "other", 1); err != nil || stuck != 1 {
			c.Errorf("got %d stuck entities and the error %v for another one, want 1 and none", stuck, err)
		}
		time.Sleep(20 * time.Second)
	})
}

// A test's AfterCall may call t.Fatal. That fails the call, but must not block the entity permanently.
func TestGoexitInAfterCall(t *testing.T) {
	run(t, func(_ context.Context, c sharding.FinishedCall) {
		if !c.ReadOnly {
			runtime.Goexit()
		}
	}, func(c *holdfasttest.Cluster) {
		if _, err := add.Ask(c.Context(), c, "a", 1); sharding.CodeOf(err) != sharding.Failed {
			c.Errorf("got %v, want the code failed", err)
		}
		if got, err := balance.Ask(c.Context(), c, "a", 0); got != 1 {
			c.Errorf("got %d, %v, want 1", got, err)
		}
	})
}

// The node of a transaction's first entity also reports the steps of the types that it does not host.
func TestAfterCallForStepOfProxy(t *testing.T) {
	var steps atomic.Int32
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Configure: func(node int, c *holdfast.Config) {
		c.Entities = []sharding.Entity{accounts, loans}
		c.Entities[node] = sharding.Proxy(c.Entities[node])
		c.AfterCall = func(_ context.Context, c sharding.FinishedCall) {
			if c.Err == nil {
				steps.Add(1)
			}
		}
	}}, func(c *holdfasttest.Cluster) {
		err := persistence.Transact(c.Context(), c, add.On("a", 1, nil), lend.On("l", 0, nil))
		if err != nil || steps.Load() != 2 {
			c.Errorf("got %d reports, %v, want 2", steps.Load(), err)
		}
	})
}

// During an update, the node of a transaction's first entity may lack the method or the type of a later step.
func TestAfterCallForUnknownStep(t *testing.T) {
	fees := persistence.NewState[int]("fee")
	charge := persistence.Update(fees, "charge", func(_, n int) (int, error) { return n, nil }, func(n int) int { return n })
	oldLoans := persistence.NewState[time.Time]("loan")
	persistence.Query(oldLoans, "due", func(due time.Time, _ int) (time.Time, error) { return due, nil })

	for name, known := range map[string][]sharding.Entity{
		"method": {accounts, sharding.Proxy(oldLoans)},
		"type":   {accounts},
	} {
		t.Run(name, func(t *testing.T) {
			var steps atomic.Int32
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Configure: func(node int, c *holdfast.Config) {
				c.Entities = []sharding.Entity{sharding.Proxy(accounts), fees, loans}
				if node == 0 {
					c.Entities = append([]sharding.Entity{sharding.Proxy(fees)}, known...)
				}
				c.AfterCall = func(_ context.Context, c sharding.FinishedCall) {
					if c.Type == "loan" && c.ID == "l" && c.Method == "lend" && c.Request == nil && c.Err == nil {
						steps.Add(1)
					}
				}
			}}, func(c *holdfasttest.Cluster) {
				err := persistence.Transact(c.Context(), c.Node(1),
					add.On("a", 1, nil), charge.On("f", 1, nil), lend.On("l", 0, nil))
				if err != nil || steps.Load() != 1 {
					c.Errorf("got %d reports of the last step, %v, want 1", steps.Load(), err)
				}
			})
		})
	}
}

func TestAfterCallForTypeWithOwnStore(t *testing.T) {
	var calls atomic.Int32
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Configure: func(_ int, c *holdfast.Config) {
		c.Entities = []sharding.Entity{accounts.BindStore(memory.New(), persistence.BindOptions{})}
		c.AfterCall = func(context.Context, sharding.FinishedCall) { calls.Add(1) }
	}}, func(c *holdfasttest.Cluster) {
		if _, err := add.Ask(c.Context(), c, "a", 1); err != nil || calls.Load() != 1 {
			c.Errorf("got %d reports, %v, want 1", calls.Load(), err)
		}
	})
}

// Programs may compare these types, so AfterCall cannot be one of their fields.
var (
	_ map[holdfast.Observe]bool
	_ map[sharding.Settings]bool
)
