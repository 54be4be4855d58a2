package dynamodb

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// An event that the index does not show yet must not count as handled.
func TestAwaitViewWithDelayedIndex(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		table := newFake()
		table.lag, table.indexDelay = true, 200*time.Millisecond
		counters := persistence.NewType("counter", func(_, n int) int { return n })
		counters.Shards = 6
		set := persistence.Handle(counters, "set", func(_, n int) ([]int, error) { return []int{n}, nil }, func(n int) int { return n })
		var handled atomic.Int64
		view := projection.New(projection.Config[int, projection.NoTx]{
			Name: "latest", Source: counters, View: projection.Idempotent(nil),
			Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[int]) error {
				pass(time.Second)
				handled.Store(int64(e.Event))
				return nil
			},
		})
		r := rig.New(rig.Config{Node: func(*rig.Process) holdfast.Config {
			return holdfast.Config{Cluster: "await", Entities: []sharding.Entity{counters, view}, Journal: table.open(t, nil), Logger: slog.New(slog.DiscardHandler)}
		}})
		defer r.Close()

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		if err := r.Live(ctx); err != nil {
			t.Fatal(err)
		}

		for i := 1; i <= 12; i++ {
			n, id := r.Serving()[i%3].Node(), fmt.Sprint(i%4)
			_, err := set.Ask(ctx, n, id, i)
			if err == nil {
				err = view.Await(ctx, n, id)
			}
			if err != nil || handled.Load() != int64(i) {
				t.Fatalf("got %v with the view at %d, want it at %d", err, handled.Load(), i)
			}
		}
	})
}

// Renew must not delete an event that the index does not show yet.
func TestRenewWithDelayedIndex(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		table := newFake()
		table.lag, table.indexDelay = true, 200*time.Millisecond
		tills, same := persistence.NewType("till", func(sum, n int) int { return sum + n }), func(sum int) int { return sum }
		tills.Shards = 6
		sell := persistence.Handle(tills, "sell", func(_, n int) ([]int, error) { return []int{n}, nil }, same)
		renew := persistence.Renew(tills, "renew", func(int, struct{}) ([]int, error) { return []int{0}, nil }, same)

		var sold atomic.Int64
		view := projection.New(projection.Config[int, projection.NoTx]{
			Name: "sales", Source: tills, View: projection.Idempotent(nil),
			Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[int]) error {
				sold.Add(int64(e.Event))
				return nil
			},
		})
		r := rig.New(rig.Config{Node: func(*rig.Process) holdfast.Config {
			return holdfast.Config{
				Cluster: "renew", Entities: []sharding.Entity{tills, view}, Journal: table.open(t, nil), Logger: slog.New(slog.DiscardHandler),
			}
		}})
		defer r.Close()

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		if err := r.Live(ctx); err != nil {
			t.Fatal(err)
		}

		for i := range int64(12) {
			n, id := r.Serving()[i%3].Node(), fmt.Sprint(i)
			_, err := sell.Ask(ctx, n, id, 1)
			if err == nil {
				_, err = renew.Ask(ctx, n, id, struct{}{})
			}
			if err != nil || sold.Load() != i+1 {
				t.Fatalf("got %v with %d sales in the view, want %d", err, sold.Load(), i+1)
			}
		}
	})
}
