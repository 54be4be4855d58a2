//go:build !race

// The race detector changes the allocations, because it empties pools at random.

package workflow_test

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// Allocations grow linearly with the number of branches. BenchmarkLimitedBranches compares the time.
func TestAllocationsOfLimitedBranches(t *testing.T) {
	slowtest.Skip(t)
	typ := mailings()
	kit := workflowtest.New(t, typ)
	allocated := func(n int) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if got, err := typ.Run(within(t, time.Hour), kit, strconv.Itoa(n), n); got != n || err != nil {
			t.Fatalf("got %d, %v, want %d", got, err, n)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}

	few, many := allocated(workflow.MaxSteps/10), allocated(workflow.MaxSteps)
	t.Logf("allocated %d and %d kB", few/1000, many/1000)
	if many > 15*few {
		t.Error("ten times the branches have allocated more than 15 times as much")
	}
}
