package healthy_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// throttledStore retries the writes of hot entities until their time is up, as the DynamoDB
// store does if one partition is at its limit.
type throttledStore struct{ journal.Journal }

func (s throttledStore) Unwrap() journal.Journal { return s.Journal }

func (s throttledStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if !strings.HasPrefix(batch[0].Stream.ID, "hot") {
		return s.Journal.Append(ctx, batch)
	}
	<-ctx.Done()
	results := make([]journal.Result, len(batch))
	for i := range results {
		results[i].Err = fmt.Errorf("%w: %w", journal.ErrUnavailable, journal.ErrSlow)
	}
	return results
}

// A throttled partition of the store does not affect the entities in other partitions.
func TestThrottledPartition(t *testing.T) {
	if testing.Short() {
		t.Skip("makes thousands of calls")
	}
	t.Parallel()
	counters := persistence.NewState[int]("counter")
	add := persistence.Update(counters, "add", func(n, d int) (int, error) { return n + d, nil }, func(n int) int { return n })
	throttled := wrapped{counters, func(j journal.Journal) journal.Journal { return throttledStore{j} }}
	var failures failures
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{throttled}}, func(c *holdfasttest.Cluster) {
		var calls sync.WaitGroup
		defer calls.Wait()
		for i := range 4000 { // the throttled writes alone exceed the initial concurrency limit
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
				defer cancel()
				if i%4 == 0 {
					_, _ = add.Ask(ctx, c.Node(0), fmt.Sprint("hot", i%1200), 1)
					return
				}
				_, err := add.Ask(ctx, c.Node(0), fmt.Sprint("calm", i%60), 1)
				failures.add(err)
			})
			time.Sleep(5 * ms)
		}
	})
	if n := failures.count.Load(); n > 0 {
		t.Errorf("%d calls to other partitions failed, the first with %v", n, failures.first)
	}
}
