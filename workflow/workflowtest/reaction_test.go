package workflowtest_test

import (
	"context"
	"runtime"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// An idle reaction does not poll every second, but still starts its workflow without delay. The test counts
// allocations, which do not depend on the speed of the machine.
func TestIdleReaction(t *testing.T) {
	orders := persistence.NewType("order", func(sum, n int) int { return sum + n })
	pay := persistence.Handle(orders, "pay", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	approvals := workflow.New("approval", func(ctx context.Context, w *workflow.Run, n int) (int, error) { return n, w.Sleep(ctx, 24*time.Hour) })
	kit := workflowtest.New(t, orders, approvals, projection.React("starting", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
		return approvals.Start(ctx, r, e.Entity, e.Event)
	}))
	kit.Advance(time.Minute)
	if _, err := pay.Ask(t.Context(), kit, "7", 100); err != nil {
		t.Fatal(err)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	kit.Advance(24*time.Hour + time.Second)
	runtime.ReadMemStats(&after)
	if s, err := approvals.Status(t.Context(), kit, "7"); err != nil || s.Stage != workflow.Done {
		t.Errorf("got stage %q, %v, want a finished workflow", s.Stage, err)
	}
	if n := after.Mallocs - before.Mallocs; n > 1_000_000 {
		t.Errorf("got %d allocations in an idle day, want at most a million", n)
	}
}
