package changes_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/workflow"
)

type branchFunc = func(context.Context, *workflow.Run) (int, error)

// A replay cannot finish if its function waits on a channel for an unfinished branch. Only that case is excused.
func TestCheckWorkflowOnChannel(t *testing.T) {
	inStep := func(name string) branchFunc {
		return func(ctx context.Context, w *workflow.Run) (int, error) {
			return workflow.Step(ctx, w, name, func(context.Context) (int, error) { time.Sleep(2 * time.Second); return 1, nil })
		}
	}
	asleep := func(ctx context.Context, w *workflow.Run) (int, error) { return 0, w.Sleep(ctx, time.Hour) }
	panics := func(context.Context, *workflow.Run) (int, error) { panic("broken") }

	for name, tt := range map[string]struct {
		before, after []branchFunc
		fails         bool
	}{
		"in a step":    {[]branchFunc{inStep("copy")}, []branchFunc{inStep("copy")}, false},
		"asleep":       {[]branchFunc{asleep}, []branchFunc{asleep}, false},
		"no branch":    {nil, nil, true},
		"renamed step": {[]branchFunc{asleep, inStep("copy")}, []branchFunc{asleep, inStep("move")}, true},
		"panic":        {[]branchFunc{asleep, asleep}, []branchFunc{asleep, panics}, true},
	} {
		inWorld(t, func(w *world) {
			finish := make(chan int)
			exports := func(branches []branchFunc) *workflow.Type[int, int] {
				typ := workflow.New("export", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
					for _, f := range branches {
						workflow.Go(ctx, w, "part", f)
					}
					return <-finish, nil
				})
				typ.Shards = 1
				return typ
			}

			running := exports(tt.before)
			w.deploy(release(running), func(ctx context.Context, n *holdfast.Node) {
				defer close(finish)
				check(running.Start(ctx, n, "a", 0))
				time.Sleep(time.Second)

				failures, out := w.failures(ctx, release(exports(tt.after)), holdfast.CheckOptions{})
				if (failures != "") != tt.fails || strings.Contains(out, "not checked") == tt.fails {
					w.Errorf("%s: got this output, want a failure only if %v:\n%s", name, tt.fails, out)
				}
			})
		})
	}
}
