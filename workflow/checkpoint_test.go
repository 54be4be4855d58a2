package workflow_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A step pays a fee and then charges for each frame. Its first attempt fails in the middle of a frame.
func TestCommandsAroundCheckpoints(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const frames = 6
		meters := persistence.NewState[int]("meter")
		meters.Shards = shards
		charge := persistence.Update(meters, "charge", func(n int, _ string) (int, error) { return n + 1, nil }, func(n int) int { return n })
		total := persistence.Query(meters, "total", func(n int, _ struct{}) (int, error) { return n, nil })
		jobs := newType("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			id := w.ID()
			return workflow.Step(ctx, w, "encode", func(ctx context.Context) (int, error) {
				next, _ := workflow.LastCheckpoint[int](ctx)
				_, err := charge.Ask(ctx, sharding.RouterOf(ctx), id, "fee")
				for frame := next; frame < frames && err == nil; frame++ {
					send, request := ctx, ""
					switch id {
					case "requests":
						request = strconv.Itoa(frame)
					case "ids":
						send = sharding.CommandID(ctx, sharding.Key(ctx)+strconv.Itoa(frame))
					}
					if _, err = charge.Ask(send, sharding.RouterOf(ctx), id, request); err != nil {
						break
					}
					if frame == frames/2 && workflow.Attempt(ctx) == 1 {
						return 0, errors.New("the encoder has failed")
					}
					err = workflow.Checkpoint(ctx, frame+1)
				}
				return 0, err
			})
		})
		w, ctx := newWorld(t, 1, memory.New(), meters, jobs), within(t, time.Hour)
		for _, id := range []string{"requests", "ids"} {
			must[int](t)(jobs.Run(ctx, w.client, id, 0))
			if got := must[int](t)(total.Ask(ctx, w.client, id, struct{}{})); got != 1+frames {
				t.Errorf("different %s: got %d charges, want %d", id, got, 1+frames)
			}
		}

		mustStart(ctx, t, jobs, w.client, "equal", 0)
		if s := awaitStage(t, jobs, w.client, "equal", workflow.Blocked); !strings.Contains(s.Why, "follows a checkpoint") {
			t.Errorf("equal commands: got %q, want the checkpoint as the reason", s.Why)
		}
		if got := must[int](t)(total.Ask(ctx, w.client, "equal", struct{}{})); got != 2 {
			t.Errorf("equal commands: got %d charges, want the fee and the first frame", got)
		}
	})
}
