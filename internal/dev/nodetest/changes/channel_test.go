package changes_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/workflow"
)

// The check passes a workflow that waits in Await, and fails for one that a node would block. It does not spend a minute on each
// of those.
func TestCheckWaitingBranches(t *testing.T) {
	const workflows = 20
	exports := func(wait func(ctx context.Context, w *workflow.Run, done *bool)) *workflow.Type[int, int] {
		typ := workflow.New("export", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			var rows []int
			done := false
			workflow.Go(ctx, w, "part", func(ctx context.Context, w *workflow.Run) (int, error) {
				defer func() { done = true }() // must not wake the parent when the replay reaches the end of the history
				err := w.Sleep(ctx, 24*time.Hour)
				rows = append(rows, 5)
				return 0, err
			})
			wait(ctx, w, &done)
			return rows[0], nil
		})
		typ.Shards = 1
		return typ
	}
	awaits := exports(func(_ context.Context, w *workflow.Run, done *bool) { w.Await(func() bool { return *done }) })
	channel := exports(func(ctx context.Context, _ *workflow.Run, _ *bool) { <-ctx.Done() })

	inWorld(t, func(w *world) {
		w.deploy(release(awaits), func(ctx context.Context, n *holdfast.Node) {
			for i := range workflows {
				check(awaits.Start(ctx, n, strconv.Itoa(i), 0))
			}
			time.Sleep(time.Second)
			if failures, out := w.failures(ctx, release(awaits), holdfast.CheckOptions{}); failures != "" {
				w.Errorf("got this output for Await, want no failure:\n%s", out)
			}

			started := time.Now()
			failures, out := w.failures(context.WithoutCancel(ctx), release(channel), holdfast.CheckOptions{Parallel: 1})
			if took := time.Since(started); failures == "" || !strings.Contains(out, "Run.Await") || took > 5*time.Minute {
				w.Errorf("got this output after %v, want a failure with the remedy after a few workflows:\n%s", took, out)
			}
		})
	})
}

func TestCheckFunctionThatNeverReturns(t *testing.T) {
	exports := func(wait func(ctx context.Context, w *workflow.Run)) *workflow.Type[int, int] {
		typ := workflow.New("export", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			wait(ctx, w)
			return 0, w.Sleep(ctx, time.Hour)
		})
		typ.Shards = 1
		return typ
	}
	running := exports(func(context.Context, *workflow.Run) {})

	inWorld(t, func(w *world) {
		w.deploy(release(running), func(ctx context.Context, n *holdfast.Node) {
			check(running.Start(ctx, n, "a", 0))
			for want, wait := range map[string]func(context.Context, *workflow.Run){
				"blocks outside of a step": func(ctx context.Context, _ *workflow.Run) { <-ctx.Done() },
				"all branches wait":        func(_ context.Context, w *workflow.Run) { w.Await(func() bool { return false }) },
			} {
				failures, out := w.failures(context.WithoutCancel(ctx), release(exports(wait)), holdfast.CheckOptions{})
				if failures == "" || !strings.Contains(out, want) {
					w.Errorf("got this output, want a failure with %q:\n%s", want, out)
				}
			}
		})
	})
}
