package reports_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// An entry is a unique number in one ledger.
type entry struct {
	ledger string
	number int
}

var (
	ledgers = persistence.NewType("ledger", func(numbers []int, n int) []int { return append(numbers, n) })
	list    = persistence.Query(ledgers, "list", func(numbers []int, _ int) ([]int, error) { return numbers, nil })
	book    = persistence.Handle(ledgers, "book", func(_ []int, n int) ([]int, error) {
		if n < 0 {
			return nil, sharding.Reject("negative")
		}
		return []int{n}, nil
	}, func([]int) int { return 0 })
)

const ledgerCount = 7

// bookNumber sends n in a way that depends on n, and returns the entries that were acknowledged.
func bookNumber(ctx context.Context, r sharding.Router, n int) []entry {
	a, b := fmt.Sprint(n/8%ledgerCount), fmt.Sprint((n/8+1)%ledgerCount)
	if n%3 == 0 {
		ctx = sharding.CommandID(ctx, fmt.Sprint(n))
	}

	switch n % 5 {
	case 0:
		_ = book.Tell(ctx, r, a, n) // a tell is never acknowledged
	case 1:
		_ = persistence.Transact(ctx, r, book.On(a, n, nil), book.On(b, -n, nil)) // it is rolled back
	case 2:
		if persistence.Transact(ctx, r, book.On(a, n, nil), book.On(b, n, nil)) == nil {
			return []entry{{a, n}, {b, n}}
		}
	default:
		if _, err := book.Ask(ctx, r, a, n); err == nil {
			return []entry{{a, n}}
		}
	}
	return nil
}

// Every acknowledged command has already been reported as a success, and every reported success is stored exactly once.
func TestAfterCallUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	var succeeded sync.Map // of entries
	afterCall := func(_ context.Context, c sharding.FinishedCall) {
		if n, ok := c.Request.(int); ok && c.Err == nil && !c.ReadOnly {
			succeeded.Store(entry{c.ID, n}, true)
		}
	}

	holdfasttest.Run(t, holdfasttest.Config{
		Runs: slowtest.Size(2, 40), Entities: []sharding.Entity{ledgers},
		Configure: func(_ int, c *holdfast.Config) { c.AfterCall = afterCall },
	}, func(c *holdfasttest.Cluster) {
		succeeded.Clear()
		var next, acknowledged atomic.Int32
		var clients sync.WaitGroup
		ctx, stop := context.WithCancel(c.Context())
		defer stop()
		for range 8 {
			clients.Go(func() {
				for ctx.Err() == nil {
					for _, e := range bookNumber(ctx, c, int(next.Add(1))) {
						acknowledged.Add(1)
						if _, ok := succeeded.Load(e); !ok {
							c.Errorf("%v was acknowledged, but not reported", e)
						}
					}
					time.Sleep(200 * time.Millisecond)
				}
			})
		}

		c.Replace(0)
		c.Overload(50, time.Second) // writes are in progress during the crash
		time.Sleep(500 * time.Millisecond)
		c.Kill(1)
		c.StoreDown(3 * time.Second)
		c.Hurt(30 * time.Second)
		c.Heal()
		stop()
		clients.Wait()
		time.Sleep(15 * time.Second) // for the remaining tells

		stored := map[any]int{}
		for i := range ledgerCount {
			for _, n := range faulttest.Must(list.Ask(c.Context(), c, fmt.Sprint(i), 0)) {
				stored[entry{fmt.Sprint(i), n}]++
			}
		}
		for e := range succeeded.Range {
			if stored[e] != 1 {
				c.Errorf("%v was reported as a success, but is stored %d times", e, stored[e])
			}
		}
		if acknowledged.Load() < 10 {
			c.Errorf("got %d acknowledged commands, want at least 10", acknowledged.Load())
		}
	})
}
