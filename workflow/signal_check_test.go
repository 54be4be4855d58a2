package workflow_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A replay runs no new step, so a branch that waits for one through a channel must not make the check hang.
func TestCheckSignalWithWaitingBranch(t *testing.T) {
	relay := newType("relay", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		if _, err := approve.Receive(ctx, w, time.Hour); err != nil {
			return 0, err
		}

		fetched := make(chan struct{})
		waiter := workflow.Go(ctx, w, "waiter", func(ctx context.Context, _ *workflow.Run) (int, error) {
			select {
			case <-fetched:
			case <-ctx.Done():
			}
			return 0, ctx.Err()
		})
		workflow.Go(ctx, w, "fetcher", func(ctx context.Context, w *workflow.Run) (int, error) {
			n, err := workflow.Step(ctx, w, "fetch", func(context.Context) (int, error) { return 0, nil })
			close(fetched)
			return n, err
		})
		return waiter.Get(ctx)
	})
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 1, nil, relay)
		ctx := within(t, time.Minute)
		mustStart(ctx, t, relay, w.client, "x", 0)
		time.Sleep(10 * time.Second)

		for value, want := range map[string]sharding.Code{"1": sharding.Unavailable, `"text"`: sharding.Malformed} {
			_, err := relay.CheckSignal(ctx, w.client, "x", string(approve), json.RawMessage(value))
			if sharding.CodeOf(err) != want || ctx.Err() != nil {
				t.Errorf("value %s: got %v, want the code %s before the deadline", value, err, want)
			}
		}
	})
}
