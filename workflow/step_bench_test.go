package workflow_test

import (
	"context"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// BenchmarkShortSteps runs workflows of five empty steps on one node. The store is in memory, so that it
// does not hide the cost of a step. The benchmark must also compile with any earlier release to which
// it is compared.
func BenchmarkShortSteps(b *testing.B) {
	short := workflow.New("short", func(ctx context.Context, w *workflow.Run, steps int) (n int, err error) {
		for n < steps && err == nil {
			n, err = workflow.Step(ctx, w, "add", func(context.Context) (int, error) { return n + 1, nil })
		}
		return n, err
	})
	node, err := holdfast.Start(b.Context(), holdfast.Config{
		Cluster: "bench", Entities: []sharding.Entity{short}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Shutdown(context.Background()) //nolint:errcheck // the store is in memory

	var ids atomic.Int64
	b.ReportAllocs()
	b.SetParallelism(16)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if n, err := short.Run(b.Context(), node, strconv.FormatInt(ids.Add(1), 10), 5); n != 5 || err != nil {
				b.Errorf("got %d, %v, want 5", n, err)
				return
			}
		}
	})
	b.StopTimer()
}
