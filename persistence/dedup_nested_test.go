package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// checkout is a purchase whose function charges wallets. The store rejects the purchase's events
// once, so a function that succeeds runs again.
type checkout struct {
	journal.Journal

	charge sharding.Method[int, int]
	// run counts the runs of the function, starting at 1.
	run      atomic.Int32
	rejected atomic.Bool
	// skipsFail causes the store to reject the next record of a skipped command.
	skipsFail atomic.Bool
}

func (c *checkout) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if a := &batch[0]; a.Stream.Type == "purchase" {
		if (len(a.Events) > 0 && !c.rejected.Swap(true)) || (a.Command != nil && strings.Contains(string(a.Command.Reply), `"failure"`) && c.skipsFail.Swap(false)) {
			return []journal.Result{{Err: journal.ErrUnavailable}}
		}
	}
	return c.Journal.Append(ctx, batch)
}

func (c *checkout) pay(ctx context.Context, wallet string, amount int) error {
	_, err := c.charge.Ask(ctx, sharding.RouterOf(ctx), wallet, amount)
	return err
}

// payWithin is pay with a timeout.
func (c *checkout) payWithin(ctx context.Context, d time.Duration, wallet string, amount int) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return c.pay(ctx, wallet, amount)
}

// inParallel runs the functions concurrently. Function i starts after delays[i].
func inParallel(delays []time.Duration, fs ...func() error) error {
	errs := make([]error, len(fs))
	var wg sync.WaitGroup
	for i, f := range fs {
		wg.Go(func() {
			shardtest.Elapse(delays[i])
			errs[i] = f()
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func TestNestedCommandIdioms(t *testing.T) {
	slowtest.Skip(t)
	overloaded := sharding.Errorf(sharding.Overloaded, "busy")
	// failing returns a fault for the n-th call of a wallet.
	failing := func(wallet string, n int, err error) func(string, int) error {
		return func(id string, call int) error {
			if id == wallet && call == n {
				return err
			}
			return nil
		}
	}
	slowAtFirst := func(id string, call int) error {
		if id == "a" && call == 1 {
			shardtest.Elapse(1500 * time.Millisecond)
		}
		return nil
	}
	fallback := func(ctx context.Context, c *checkout) error {
		if c.pay(ctx, "a", 10) == nil {
			return nil
		}
		return c.pay(ctx, "b", 10)
	}
	for name, test := range map[string]struct {
		fault     func(wallet string, call int) error
		skipsFail bool
		f         func(ctx context.Context, c *checkout) error
		want      map[string]int
		wantCode  sharding.Code
	}{
		"retry after overloaded": {
			fault: failing("a", 1, overloaded), want: map[string]int{"a": 10},
			f: func(ctx context.Context, c *checkout) error {
				for {
					if err := c.pay(ctx, "a", 10); sharding.CodeOf(err) != sharding.Overloaded {
						return err
					}
				}
			},
		},
		"retry after a timeout": {
			fault: slowAtFirst, want: map[string]int{"a": 10},
			f: func(ctx context.Context, c *checkout) error {
				for c.payWithin(ctx, time.Second, "a", 10) != nil && ctx.Err() == nil {
					shardtest.Elapse(time.Millisecond)
				}
				return ctx.Err()
			},
		},
		"retry with another command in between": {
			fault: failing("a", 1, overloaded), want: map[string]int{"a": 10, "log": 1},
			f: func(ctx context.Context, c *checkout) error {
				for c.pay(ctx, "a", 10) != nil {
					if err := c.pay(ctx, "log", 1); err != nil {
						return err
					}
				}
				return nil
			},
		},
		"two equal payments": {
			fault: failing("a", 1, overloaded), want: map[string]int{"a": 20},
			f: func(ctx context.Context, c *checkout) error {
				for paid := 0; paid < 2 && ctx.Err() == nil; {
					if c.pay(ctx, "a", 10) == nil {
						paid++
					}
				}
				return nil
			},
		},
		"WithoutCancel": {
			want: map[string]int{"a": 10},
			f: func(ctx context.Context, c *checkout) error {
				return c.payWithin(context.WithoutCancel(ctx), time.Second, "a", 10)
			},
		},
		"fallback after overloaded":        {fault: failing("a", 1, overloaded), f: fallback, want: map[string]int{"b": 10}},
		"fallback after a plain error":     {fault: failing("a", 1, errors.New("gateway down")), f: fallback, want: map[string]int{"b": 10}},
		"fallback in the second run":       {fault: failing("a", 2, overloaded), f: fallback, want: map[string]int{"a": 10}},
		"fallback that cannot be recorded": {fault: failing("a", 1, overloaded), skipsFail: true, f: fallback, want: map[string]int{"a": 10}},
		"fallback to a smaller amount": {
			fault: failing("a", 1, overloaded), want: map[string]int{"a": 4},
			f: func(ctx context.Context, c *checkout) error {
				if c.pay(ctx, "a", 10) == nil {
					return nil
				}
				return c.pay(ctx, "a", 4)
			},
		},
		"deferred refund": {
			fault: failing("b", 1, overloaded), want: map[string]int{}, wantCode: sharding.Failed,
			f: func(ctx context.Context, c *checkout) (err error) {
				if err := c.pay(ctx, "a", 10); err != nil {
					return err
				}
				defer func() {
					if err != nil {
						err = errors.Join(err, c.pay(context.WithoutCancel(ctx), "a", -10))
					}
				}()
				return c.pay(ctx, "b", -10)
			},
		},
		"parallel payments, one overloaded": {
			fault: failing("a", 1, overloaded), want: map[string]int{"a": 1, "b": 2},
			f: func(ctx context.Context, c *checkout) error {
				return inParallel([]time.Duration{0, time.Millisecond}, func() error { return c.pay(ctx, "a", 1) }, func() error { return c.pay(ctx, "b", 2) })
			},
		},
		"parallel payments in another order": {
			want: map[string]int{"a": 7},
			f: func(ctx context.Context, c *checkout) error {
				delays := []time.Duration{1, 2, 3}
				if c.run.Load() > 1 {
					delays = []time.Duration{3, 2, 1}
				}
				pay := func(amount int) func() error { return func() error { return c.pay(ctx, "a", amount) } }
				return inParallel(delays, pay(1), pay(2), pay(4))
			},
		},
		"request that changes between runs": {
			want: map[string]int{"a": 1}, wantCode: sharding.Failed,
			f: func(ctx context.Context, c *checkout) error { return c.pay(ctx, "a", int(c.run.Load())) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &checkout{Journal: memory.New()}
				c.skipsFail.Store(test.skipsFail)
				wallets := persistence.NewType("wallet", func(paid int, e ordered) int { return paid + amountOf(e) })
				c.charge = persistence.Handle(wallets, "charge", func(_, n int) ([]ordered, error) { return []ordered{{fmt.Sprint(n)}}, nil }, func(paid int) int { return paid })
				purchases := persistence.NewType("purchase", func(n int, _ ordered) int { return n + 1 })
				buy := persistence.HandleResult(purchases, "buy", func(ctx context.Context, _ persistence.Result[int], _ struct{}) ([]ordered, error) {
					c.run.Add(1)
					return []ordered{{}}, test.f(ctx, c)
				}, func(r persistence.Result[int]) int { return r.State })
				bound := withFaults(wallets.BindStore(c, persistence.BindOptions{}), test.fault)
				node := shardtest.New(t, 1, bound, purchases.BindStore(c, persistence.BindOptions{})).Nodes[0]

				var err error
				for range 3 { // a client that retries after any error
					_, err = buy.Ask(sharding.CommandID(withinAMinute(t), "purchase-1"), node, "1", struct{}{})
				}
				if got := sharding.CodeOf(err); got != test.wantCode {
					t.Errorf("got error %v, want code %q", err, test.wantCode)
				}
				if c.run.Load() < 2 {
					t.Error("the function ran only once")
				}

				got := map[string]int{}
				for _, id := range []string{"a", "b", "log"} {
					if paid := shardtest.MustAsk(withinAMinute(t), t, c.charge, node, id, 0); paid != 0 {
						got[id] = paid
					}
				}

				if !maps.Equal(got, test.want) {
					t.Errorf("got payments %v, want %v", got, test.want)
				}
			})
		})
	}
}

func amountOf(e ordered) (n int) {
	_, _ = fmt.Sscan(e.Item, &n)
	return n
}

// withFaults returns a type whose entities call fault before each call, with the number of the
// call. If fault returns an error, the call does not reach the entity.
func withFaults(e sharding.Entity, fault func(id string, call int) error) sharding.Entity {
	if fault == nil {
		return e
	}
	d := *e.Definition()
	inner := d.New
	var mu sync.Mutex
	calls := map[string]int{}
	d.New = func() sharding.Behavior {
		return &faultyBehavior{Behavior: inner(), fault: func(id string) error {
			mu.Lock()
			calls[id]++
			n := calls[id]
			mu.Unlock()
			return fault(id, n)
		}}
	}
	return faultyType{&d}
}

type faultyType struct{ d *sharding.Definition }

func (f faultyType) Definition() *sharding.Definition { return f.d }

type faultyBehavior struct {
	sharding.Behavior

	id    string
	fault func(id string) error
}

func (f *faultyBehavior) Start(ctx context.Context, a *sharding.Activation) error {
	f.id = a.ID
	return f.Behavior.Start(ctx, a)
}

func (f *faultyBehavior) Handle(ctx context.Context, c *sharding.Call) (any, error) {
	if err := f.fault(f.id); err != nil {
		return nil, err
	}
	return f.Behavior.Handle(context.WithoutCancel(ctx), c)
}

func TestWrappedRejectionOfNestedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errEmpty := sharding.Reject("empty")
		shelves, carts := sharding.NewType[int]("shelf"), sharding.NewType[int]("cart")
		take := sharding.Handle(shelves, "take", func(*int, int) (int, error) { return 0, errEmpty })
		fill := sharding.HandleContext(carts, "fill", func(ctx context.Context, _ string, _ *int, item string) (int, error) {
			_, err := take.Ask(ctx, sharding.RouterOf(ctx), item, 1)
			return 0, fmt.Errorf("adding %s: %w", item, err)
		})
		for _, node := range shardtest.New(t, 2, shelves, carts).Nodes {
			_, err := fill.Ask(withinAMinute(t), node, "1", "tea")
			wantCode(t, err, sharding.Rejected)
			if !errors.Is(err, errEmpty) || !strings.HasSuffix(err.Error(), "adding tea: empty") {
				t.Errorf("got %v, want the rejection with the function's text", err)
			}
		}
	})
}
