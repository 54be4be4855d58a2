package workflow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// A node with few workflows does not replay them between attempts, so a local counter keeps working.
func TestLocalCounterOfAttempts(t *testing.T) {
	polls := workflow.New("poll", func(ctx context.Context, w *workflow.Run, limit int) (int, error) {
		attempts := 0
		return workflow.Step(ctx, w, "poll", func(context.Context) (int, error) {
			if attempts++; attempts < limit {
				return 0, errors.New("not ready")
			}
			return attempts, nil
		})
	})
	kit := workflowtest.New(t, polls)
	if err := polls.Start(t.Context(), kit, "a", 15); err != nil {
		t.Fatal(err)
	}
	kit.Advance(15 * time.Minute)
	if s, err := polls.Status(t.Context(), kit, "a"); err != nil || s.Stage != workflow.Done {
		t.Errorf("got the stage %q and %v, want done", s.Stage, err)
	}
}
