package once_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// countingStore counts the operations on the streams of orders. A write takes a millisecond.
type countingStore struct {
	journal.Journal

	reads, writes atomic.Int32
}

func (s *countingStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if batch[0].Stream.Type == "order" {
		s.writes.Add(1)
		time.Sleep(time.Millisecond)
	}
	return s.Journal.Append(ctx, batch)
}

func (s *countingStore) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	s.reads.Add(1)
	return s.Journal.Command(ctx, st, id)
}

// The manual states these numbers.
func TestCostOfHandlers(t *testing.T) {
	for name, tt := range map[string]struct {
		commands      int
		result        error
		reads, writes int32
	}{
		"no call":             {0, nil, 0, 1},
		"rejection":           {0, errClosed, 1, 1},
		"one command":         {1, nil, 1, 2},
		"concurrent commands": {50, nil, 1, 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			store, b, orders := &countingStore{Journal: memory.New()}, newBank(), counter("order")
			pay := persistence.HandleResult(orders, "pay", func(ctx context.Context, _ persistence.Result[int], _ struct{}) ([]int, error) {
				var wg sync.WaitGroup
				for i := range tt.commands {
					wg.Go(func() { _ = b.pay(ctx, &run{r: sharding.RouterOf(ctx)}, fmt.Sprint(i), 1) })
				}
				wg.Wait()
				return []int{1}, tt.result
			}, func(persistence.Result[int]) int { return 0 })
			accounts, _ := b.entities[0].(persistence.Bindable)
			node := shardtest.New(t, 1, accounts.BindStore(store, persistence.BindOptions{}), orders.BindStore(store, persistence.BindOptions{})).Nodes[0]
			if _, err := pay.Ask(sharding.CommandID(t.Context(), "key"), node, "7", struct{}{}); !errors.Is(err, tt.result) {
				t.Fatal(err)
			}
			// How concurrent intents are grouped depends on the scheduler.
			if reads, writes := store.reads.Load(), store.writes.Load(); reads != tt.reads || writes > tt.writes || writes < min(tt.writes, 2) {
				t.Errorf("%s: got %d reads and %d writes, want %d and %d", name, reads, writes, tt.reads, tt.writes)
			}
		})
	}
}
