package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// A slow entity delays the reply to the earlier ones. Their effects run once if the transaction has committed,
// and not at all otherwise.
func TestTransactionWithSlowEntity(t *testing.T) {
	slowtest.Skip(t)
	for name, c := range map[string]struct {
		slowEffect string
		abort      bool
		want       []string
	}{
		"last effect":   {slowEffect: "c", want: []string{"a", "b", "c"}},
		"middle effect": {slowEffect: "b", want: []string{"a", "b", "c"}},
		"late abort":    {abort: true},
	} {
		t.Run(name, func(t *testing.T) {
			var mu sync.Mutex
			var effects []string
			sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
			add := persistence.Handle(sums, "add", func(_, n int) ([]int, error) {
				if n == 3 && c.abort {
					time.Sleep(12 * time.Second)
					return nil, errors.New("no")
				}
				return []int{n}, nil
			}, func(sum int) int { return sum })
			sums.StuckAfter = -1
			persistence.Effect(sums, func(_ context.Context, r persistence.Result[int], _ []int) {
				if r.ID == c.slowEffect {
					time.Sleep(12 * time.Second)
				}
				mu.Lock()
				defer mu.Unlock()
				effects = append(effects, r.ID)
			})
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{sums}}, func(cluster *holdfasttest.Cluster) {
				effects = nil
				ctx, cancel := context.WithTimeout(sharding.CommandID(cluster.Context(), "once"), time.Minute)
				defer cancel()
				if err := persistence.Transact(ctx, cluster, add.On("a", 1, nil), add.On("b", 2, nil), add.On("c", 3, nil)); (err != nil) != c.abort {
					cluster.Errorf("got error %v, want one: %t", err, c.abort)
				}
				time.Sleep(time.Minute)
				mu.Lock()
				defer mu.Unlock()
				slices.Sort(effects)
				if !slices.Equal(effects, c.want) {
					cluster.Errorf("got effects %v, want %v", effects, c.want)
				}
			})
		})
	}
}

// Loading 100 entities one after another takes much longer than AppendTimeout.
func TestWideTransactionOnSlowStore(t *testing.T) {
	slowtest.Skip(t)
	sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
	add := persistence.Handle(sums, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	sums.Shards = 1000
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{sums}}, func(c *holdfasttest.Cluster) {
		var steps []sharding.Step
		for i := range 100 {
			steps = append(steps, add.On(fmt.Sprint(i), 1, nil))
		}
		c.Overload(10, time.Hour)
		ctx, cancel := context.WithTimeout(sharding.CommandID(c.Context(), "payroll"), 5*time.Minute)
		defer cancel()
		if err := persistence.Transact(ctx, c, steps...); err != nil {
			c.Error(err)
		}
	})
}
