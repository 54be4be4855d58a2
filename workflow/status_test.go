package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// An operator's retry reports success as soon as the stage is Retrying.
func TestStageAfterLastAttempt(t *testing.T) {
	f := workflow.New("trip", func(ctx context.Context, w *workflow.Run, attempts int) (int, error) {
		return workflow.Step(ctx, w, "book", func(context.Context) (int, error) { return 0, errors.New("no seats") }, workflow.Attempts(attempts))
	})
	f.Shards = 1

	// The callback delays the block, as a slow store would.
	f.Events.Failed = func(string, string, error) { time.Sleep(2 * time.Second) }

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{f}}, func(c *holdfasttest.Cluster) {
		for id, attempts := range map[string]int{"last": 1, "first": 100} {
			if err := f.Start(c.Context(), c, id, attempts); err != nil {
				c.Fatal(err)
			}
		}

		time.Sleep(time.Second)
		for i, last := range []workflow.Stage{workflow.Running, workflow.Blocked} {
			for id, want := range map[string]workflow.Stage{"last": last, "first": workflow.Retrying} {
				if got, err := f.Status(c.Context(), c, id); err != nil || got.Stage != want {
					c.Errorf("%s after %d s: got %q, %v, want %q", id, 2*i+1, got.Stage, err, want)
				}
			}
			time.Sleep(2 * time.Second)
		}
	})
}
