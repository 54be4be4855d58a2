package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// sweepRetention is how long the workflows and carts of these tests are kept.
const sweepRetention = 24 * time.Hour

// billedProcess runs a type in a new process and returns the cost. The process calls use and stops before
// its first sweep, or runs that sweep if use is nil. The retention passes afterwards.
func billedProcess(t *testing.T, table *fake, typ persistence.Bindable, use func(r sharding.Router)) units {
	t.Helper()
	table.billed()
	store, w := table.open(t, nil), shardtest.Empty(t)
	w.Generation = uint64(time.Now().UnixMilli())
	n := w.Start(shardtest.Setup{Entities: []sharding.Entity{typ.BindStore(store, persistence.BindOptions{Steady: true, Shards: 2})}})
	w.Place()
	if use != nil {
		use(n)
		pass(4 * time.Minute)
	} else {
		pass(10 * time.Minute)
	}

	n.End()
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	defer pass(sweepRetention + time.Hour)
	return table.billed()
}

// deleteWorkflows runs workflows with one step, and returns the cost of their deletion and of the next restart.
func deleteWorkflows(t *testing.T, count int) (deletion, restart units) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		table := newFake()
		jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
			return workflow.Step(ctx, w, "ship", func(context.Context) (int, error) { return n, nil })
		})
		jobs.KeepEnded = sweepRetention
		billedProcess(t, table, jobs, func(r sharding.Router) {
			for i := range count {
				if _, err := jobs.Run(t.Context(), r, fmt.Sprintf("parcel-%029d", i), i); err != nil {
					t.Fatal(err)
				}
			}
		})
		deletion = billedProcess(t, table, jobs, nil)
		table.on(func(_ context.Context, op string, in any) error {
			if op == "BatchGetItem" {
				t.Errorf("a restart has read the items of deleted workflows: %T", in)
			}
			return nil
		}, nil)
		restart = billedProcess(t, table, jobs, nil)
		table.on(nil, nil)
		billedProcess(t, table, jobs, func(r sharding.Router) {
			if _, err := jobs.Status(t.Context(), r, fmt.Sprintf("parcel-%029d", 7)); !errors.Is(err, workflow.ErrNotFound) {
				t.Errorf("got %v, want a deleted workflow", err)
			}
		})
	})
	return deletion, restart
}

// A restart does not read the workflows that were deleted earlier.
func TestRestartAfterDeletion(t *testing.T) {
	slowtest.Long(t)
	_, few := deleteWorkflows(t, 50)
	_, many := deleteWorkflows(t, 500)
	// The indexes of reminders, which have a limited size, account for a few units.
	if many.read > few.read+50 || many.write > few.write {
		t.Errorf("a restart costs %v after 50 deletions, and %v after 500", few, many)
	}
}

func expiringCarts() (*persistence.Type[int, string], sharding.Method[string, int]) {
	carts := persistence.NewType("cart", func(items int, item string) int { return items + len(item) })
	persistence.Expire(carts, persistence.Expiry[int, string]{After: sweepRetention, Last: []string{""}})
	return carts, persistence.Handle(carts, "add", func(_ int, item string) ([]string, error) { return []string{item}, nil }, func(n int) int { return n })
}

// expireCarts abandons carts with ten appends of 100 bytes, and returns the cost of their expiry and of the next restart.
func expireCarts(t *testing.T, count int) (expiry, restart units) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		table := newFake()
		carts, add := expiringCarts()
		billedProcess(t, table, carts, func(r sharding.Router) {
			for i := range 10 * count {
				shardtest.MustAsk(t.Context(), t, add, r, fmt.Sprintf("%036d", i/10), strings.Repeat("x", 98))
			}
		})
		first, second := billedProcess(t, table, carts, nil), billedProcess(t, table, carts, nil) // the second one passes the last events
		expiry, restart = units{first.write + second.write, first.read + second.read}, billedProcess(t, table, carts, nil)
		store := table.open(t, nil)
		for i := range count {
			if r, err := carts.Load(t.Context(), store, fmt.Sprintf("%036d", i)); err != nil || r.State != 0 || r.Seq != 11 {
				t.Fatalf("cart %d: got %+v, %v, want an expired one", i, r, err)
			}
		}
	})
	return expiry, restart
}

func TestRestartAfterExpiry(t *testing.T) {
	slowtest.Long(t)
	_, few := expireCarts(t, 20)
	_, many := expireCarts(t, 200)
	if many.read > few.read+10 || many.write > few.write {
		t.Errorf("a restart costs %v after 20 expiries, and %v after 200", few, many)
	}
}

func TestExpireWithNoTail(t *testing.T) {
	carts, _ := expiringCarts()
	store := newFake().open(t, func(c *Config) { c.NoTail = true })
	if err := carts.BindStore(store, persistence.BindOptions{}).Definition().Err; err == nil || !strings.Contains(err.Error(), "NoTail") {
		t.Errorf("got %v, want an error about NoTail", err)
	}
}
