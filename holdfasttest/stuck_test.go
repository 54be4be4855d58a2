package holdfasttest

import (
	"context"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A run whose branches wait for each other without Await fails with the remedy, although its Wait has no deadline.
func TestStalledBranchesFailRun(t *testing.T) {
	slowtest.Skip(t)
	batches := workflow.New("batch", func(ctx context.Context, w *workflow.Run, kind string) (int, error) {
		var mu sync.Mutex
		slots := make(chan struct{}, 1)
		for range 2 {
			workflow.Go(ctx, w, "item", func(ctx context.Context, w *workflow.Run) (int, error) {
				if kind == "lock" {
					mu.Lock()
					defer mu.Unlock()
				} else {
					slots <- struct{}{}
					defer func() { <-slots }()
				}
				return 0, w.Sleep(ctx, time.Second)
			})
		}
		return 0, nil
	})
	parents := workflow.New("parent", func(ctx context.Context, w *workflow.Run, kind string) (int, error) {
		return batches.Run(ctx, w, "child", kind)
	})

	cfg := Config{Nodes: 1, Entities: []sharding.Entity{batches, parents}}.withDefaults()
	for _, tt := range []struct {
		typ        *workflow.Type[string, int]
		kind, want string
	}{
		{batches, "channel", "workflow batch/1 is blocked: step 1/0"},
		{parents, "channel", "workflow batch/child is blocked: step 1/0"},
		{batches, "lock", "waits for a lock"},
	} {
		failure := runOnce(t, cfg, 1, func(c *Cluster) { _, _ = tt.typ.Run(c.Context(), c, "1", tt.kind) })
		if !strings.Contains(failure, tt.want) || !strings.Contains(failure, "Run.Await") {
			t.Errorf("got this failure, want %q and the remedy:\n%s", tt.want, failure)
		}
	}
}

func TestConcurrentTestsShareGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(150))

	var c collector
	for _, step := range []struct{ add, want int }{{1, 800}, {1, 400}, {14, 100}, {-15, 800}, {-1, 150}} {
		c.addTests(step.add)
		if got := debug.SetGCPercent(step.want); got != step.want {
			t.Errorf("%d tests: got %d%%, want %d%%", c.tests, got, step.want)
		}
	}
}
