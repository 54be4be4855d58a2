package workflow_test

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// limitedBranches runs f in n branches, four at a time, and adds up the results.
func limitedBranches(ctx context.Context, w *workflow.Run, n int, f func(context.Context, *workflow.Run) (int, error)) (sum int, _ error) {
	running := 0
	branches := make([]*workflow.Future[int], n)
	for i := range branches {
		branches[i] = workflow.Go(ctx, w, "item", func(ctx context.Context, w *workflow.Run) (int, error) {
			w.Await(func() bool { return running < 4 })
			running++
			defer func() { running-- }()
			return f(ctx, w)
		})
	}

	for _, b := range branches {
		v, err := b.Get(ctx)
		if err != nil {
			return 0, err
		}
		sum += v
	}
	return sum, nil
}

// mailings is a type whose input is its number of branches. Each has a Step.
func mailings() *workflow.Type[int, int] {
	return workflow.New("mailing", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		return limitedBranches(ctx, w, n, func(ctx context.Context, w *workflow.Run) (int, error) {
			return workflow.Step(ctx, w, "send", func(context.Context) (int, error) { return 1, nil })
		})
	})
}

func TestTooManyBranches(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		typ := mailings()
		typ.Shards = shards
		w := newWorld(t, 0, nil)
		w.quick = true
		w.client = w.add(typ)
		w.Place()

		mustStart(t.Context(), t, typ, w.client, "x", workflow.MaxSteps+1)
		if s := awaitStage(t, typ, w.client, "x", workflow.Blocked); !strings.Contains(s.Why, "10000 branches") {
			t.Errorf("got the reason %q, want the limit", s.Why)
		}
	})
}

// BenchmarkLimitedBranches reports how many times longer 10,000 branches behind a limit take than 1,000. The store is in
// memory, so that it does not hide the cost of the conditions.
func BenchmarkLimitedBranches(b *testing.B) {
	typ := mailings()
	node, err := holdfast.Start(b.Context(), holdfast.Config{
		Cluster: "bench", Entities: []sharding.Entity{typ}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Shutdown(context.Background()) //nolint:errcheck // the store is in memory

	id := 0
	run := func(n int) time.Duration {
		id++
		started := time.Now()
		if got, err := typ.Run(b.Context(), node, strconv.Itoa(id), n); got != n || err != nil {
			b.Fatalf("got %d, %v, want %d", got, err, n)
		}
		return time.Since(started)
	}

	run(1)
	var few, many time.Duration
	for b.Loop() {
		for range 10 {
			few += run(1000) / 10
		}
		many += run(10_000)
	}
	b.ReportMetric(float64(many)/float64(few), "ratio")
	b.ReportMetric(many.Seconds()/float64(b.N), "s/10000")
}
