package updates_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	plainOrder      struct{ Cents int }
	discountedOrder struct{ Cents, Discount int }
	tippedOrder     struct{ Cents, Tip int }
)

func (o plainOrder) price() int      { return o.Cents }
func (o discountedOrder) price() int { return o.Cents - o.Discount }
func (o tippedOrder) price() int     { return o.Cents + o.Tip }

type order interface{ price() int }

// newTills returns a release whose only method has the given name.
func newTills[Q order](method string) (*persistence.Type[int, int], sharding.Method[Q, int]) {
	tills := persistence.NewState[int]("till")
	sell := persistence.Update(tills, method, func(sum int, q Q) (int, error) { return sum + q.price(), nil }, func(sum int) int { return sum })
	return tills, sell
}

// A call that only the caller's release can run succeeds within moments, whichever release is the newer one.
func TestCallerPullsShard(t *testing.T) {
	plain, _ := newTills[plainOrder]("sell")
	discounted, sell := newTills[discountedOrder]("sell")
	renamed, ring := newTills[discountedOrder]("ring")

	for name, tc := range map[string]struct {
		first, next sharding.Entity
		replaced    []int
		method      sharding.Method[discountedOrder, int]
	}{
		"new field":     {plain, discounted, []int{0}, sell},
		"removed field": {discounted, plain, []int{1, 2}, sell},
		"new method":    {discounted, renamed, []int{0}, ring},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, tc.first, func(c *holdfasttest.Cluster) {
				for _, node := range tc.replaced {
					c.Replace(node, tc.next)
				}

				for i := range 4 {
					q := discountedOrder{Cents: 50, Discount: 20}
					if got := ask(c, 0, tc.method, fmt.Sprint("ask-", i), q); got != 30 {
						c.Errorf("Ask: got %d, want 30", got)
					}
				}

				ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
				defer cancel()
				var a, b int
				q := discountedOrder{Cents: 9, Discount: 1}
				if err := persistence.Transact(ctx, c.Node(0), tc.method.On("a", q, &a), tc.method.On("b", q, &b)); err != nil || a != 8 || b != 8 {
					c.Errorf("Transact: got %d, %d, %v; want 8 twice", a, b, err)
				}
			})
		})
	}
}

// The caller learns which step has failed, even if earlier nodes have passed that step on without decoding it.
func TestWideTransactionPullsShard(t *testing.T) {
	sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
	add := persistence.Handle(sums, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	plain, _ := newTills[plainOrder]("sell")
	discounted, sell := newTills[discountedOrder]("sell")

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{sums, plain}}, func(c *holdfasttest.Cluster) {
		c.Replace(0, sums, discounted)
		for till := range 4 {
			steps := []sharding.Step{sell.On(fmt.Sprint(till), discountedOrder{Cents: 9, Discount: 1}, nil)}
			for i := range 12 {
				steps = append(steps, add.On(fmt.Sprint(i), 1, nil))
			}

			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
			if err := persistence.Transact(ctx, c.Node(0), steps...); err != nil {
				c.Error(err)
			}
			cancel()
		}
	})
}

// If both releases need the same shard, the first pull wins, and the other release's calls fail without running.
func TestPulledShardStays(t *testing.T) {
	first, sell := newTills[plainOrder]("sell")
	next, ring := newTills[plainOrder]("ring")

	run(t, first, func(c *holdfasttest.Cluster) {
		c.Replace(0, next)
		for i := range 6 {
			id := fmt.Sprint(i)
			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
			_, ringErr := ring.Ask(ctx, c.Node(0), id, plainOrder{1})
			_, sellErr := sell.Ask(ctx, c.Node(1), id, plainOrder{1})
			cancel()
			if (ringErr != nil && sharding.MayHaveRun(ringErr)) || (sellErr != nil && sharding.MayHaveRun(sellErr)) {
				c.Fatalf("got %v and %v, want calls that succeed or do not run", ringErr, sellErr)
			}
		}

		// Each shard has been pulled by now, so it stays with one release, also after the usual time for rebalancing.
		succeeds := func(id string) bool {
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			defer cancel()
			_, err := ring.Ask(ctx, c.Node(0), id, plainOrder{1})
			return err == nil
		}
		for i := range 6 {
			before := succeeds(fmt.Sprint(i))
			time.Sleep(30 * time.Second)
			if after := succeeds(fmt.Sprint(i)); after != before {
				c.Errorf("entity %d has moved between the releases again", i)
			}
		}
	})
}

// If a release adds one field and removes another, a call that waits for its field does not hold up calls without it.
func TestWaitingFieldDelaysNoOtherCall(t *testing.T) {
	first, _ := newTills[tippedOrder]("sell")
	next, sell := newTills[discountedOrder]("sell")
	first.Shards, next.Shards = 12, 12

	run(t, first, func(c *holdfasttest.Cluster) {
		c.Replace(0, next)

		// The new node pulls shards until it has twice its share. After that, calls with the field fail.
		failed := 0
		for i := range 60 {
			id := fmt.Sprint(i)
			ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
			if _, err := sell.Ask(ctx, c.Node(0), id, discountedOrder{Cents: 2, Discount: 1}); err != nil {
				failed++
			}
			cancel()
			ask(c, 0, sell, id, discountedOrder{Cents: 1})
		}
		if failed == 0 {
			c.Error("no call has waited")
		}

		transact := func(id string, q discountedOrder) error {
			ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
			defer cancel()
			return persistence.Transact(ctx, c.Node(0), sell.On(id, q, nil), sell.On(id+"-other", q, nil))
		}
		for i := range 20 {
			_ = transact(fmt.Sprint(i), discountedOrder{Cents: 2, Discount: 1}) // it may fail, as above
			if err := transact(fmt.Sprint(i), discountedOrder{Cents: 1}); err != nil {
				c.Errorf("transaction without the field: %v", err)
			}
		}
	})
}
