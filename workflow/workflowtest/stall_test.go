package workflowtest_test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// TestSequentialBranches passes unless TestStalledBranchFailsTest selects another way to wait.
func TestSequentialBranches(t *testing.T) {
	kind, inBubble := strings.CutSuffix(os.Getenv("HOLDFAST_TEST_BRANCH_WAIT"), " in a bubble")
	outside := make(chan struct{}, 1)
	typ := workflow.New("batch", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		var mu sync.Mutex
		slots, busy := make(chan struct{}, 1), false
		if kind == "outside channel" {
			slots = outside
		}
		for range 2 {
			workflow.Go(ctx, w, "item", func(ctx context.Context, w *workflow.Run) (int, error) {
				switch kind {
				case "":
					w.Await(func() bool { return !busy })
					busy = true
					defer func() { busy = false }()
				case "lock":
					mu.Lock()
					defer mu.Unlock()
				default:
					slots <- struct{}{}
					defer func() { <-slots }()
				}
				return 0, w.Sleep(ctx, time.Second)
			})
		}
		return 0, nil
	})

	test := func(t *testing.T) {
		if _, err := typ.Run(context.Background(), workflowtest.New(t, typ), "1", 0); err != nil {
			t.Error(err)
		}
	}
	if inBubble {
		synctest.Test(t, test)
	} else {
		test(t)
	}
}

// The test fails with the remedy instead of hanging. It panics only in its own bubble, and not before the remedy.
func TestStalledBranchFailsTest(t *testing.T) {
	slowtest.Skip(t)
	var tests sync.WaitGroup
	defer tests.Wait()
	for _, kind := range []string{"channel", "outside channel", "lock", "channel in a bubble", "lock in a bubble"} {
		tests.Go(func() {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSequentialBranches$", "-test.timeout=1m")
			cmd.Env = append(os.Environ(), "HOLDFAST_TEST_BRANCH_WAIT="+kind)
			out, err := cmd.CombinedOutput()

			before, _, reported := strings.Cut(string(out), "with Run.Await")
			panics := strings.Contains(string(out), "panic:") && !strings.HasSuffix(kind, "bubble")
			if err == nil || !reported || panics || strings.Contains(before, "deadlock") {
				t.Errorf("%s: got %v, want a failure with the remedy:\n%s", kind, err, out)
			}
		})
	}
}
