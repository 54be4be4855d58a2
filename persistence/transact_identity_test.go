package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The effect of every entity gets its own key from the command ID of a transaction.
func TestKeyInTransactionEffects(t *testing.T) {
	for _, erasable := range []bool{false, true} {
		purses := persistence.NewType("purse", func(sum, n int) int { return sum + n })
		add := persistence.Handle(purses, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
		if erasable {
			persistence.Erase(purses, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, func(int) bool { return true })
		}

		var keys sync.Map
		persistence.Effect(purses, func(ctx context.Context, r persistence.Result[int], _ []int) { keys.Store(sharding.Key(ctx), r.ID) })
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{purses}}, func(c *holdfasttest.Cluster) {
			// The transactions end at the same entity, which writes some of them together.
			var wg sync.WaitGroup
			const transfers = 20
			for i := range transfers {
				wg.Go(func() {
					ctx, payee := sharding.CommandID(c.Context(), fmt.Sprint("transfer-", i)), fmt.Sprint("ben-", i)
					var left, again int
					err := errors.Join(
						persistence.Transact(ctx, c, add.On("zoe", -10, &left), add.On(payee, 10, nil)),
						persistence.Transact(ctx, c, add.On("zoe", -10, &again), add.On(payee, 10, nil)))
					if err != nil || again != left {
						c.Errorf("got %d for the retry (%v), want %d", again, err, left)
					}
				})
			}

			wg.Wait()
			distinct := 0
			for range keys.Range {
				distinct++
			}
			if _, empty := keys.Load(""); empty || distinct != 2*transfers {
				c.Errorf("got %d keys (an empty one: %v), want %d", distinct, empty, 2*transfers)
			}
			if got, err := add.Ask(c.Context(), c, "zoe", 0); got != -10*transfers || err != nil {
				c.Errorf("got the balance %d (%v), want %d", got, err, -10*transfers)
			}
		})
	}
}

func TestLongRejectionInTransaction(t *testing.T) {
	errInvalid := sharding.Reject("invalid")
	forms := persistence.NewType("form", func(sum, n int) int { return sum + n })
	check := persistence.Handle(forms, "check", func(_, reasons int) ([]int, error) {
		if reasons > 0 {
			return nil, fmt.Errorf("%w: %s", errInvalid, strings.Repeat("ü", reasons))
		}
		return []int{1}, nil
	}, func(sum int) int { return sum })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{forms}}, func(c *holdfasttest.Cluster) {
		for range 2 { // the retry receives the recorded rejection
			err := persistence.Transact(sharding.CommandID(c.Context(), "key"), c, check.On("a", 0, nil), check.On("b", 5000, nil))
			if e, ok := errors.AsType[*sharding.Error](err); !ok || e.ID != "b" || !errors.Is(err, errInvalid) || !strings.HasSuffix(err.Error(), "ü") {
				c.Errorf("got %.80v, want the rejection of form/b", err)
			}
		}
	})
}
