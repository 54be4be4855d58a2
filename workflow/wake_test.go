package workflow_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/workflow"
)

// A workflow that moves between its wakeup and its next write must not wait for its next poll.
func TestWakeupSurvivesMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		limit := workflow.NewLimit("slots", func(string) int { return 0 })
		r := newResidents(func(ctx context.Context, w *workflow.Run, n int) (int, error) {
			pause(t.Context(), time.Second) // a slow replay
			return workflow.Step(ctx, w, "work", func(context.Context) (int, error) { return n, nil }, limit.For("all"))
		})
		w := r.world(t, limit)
		r.press(admission.Evicting)
		r.startAll(w, 1)
		pause(t.Context(), 15*time.Second)
		r.wantInMemory(t, 0)
		if err := limit.SetSize(t.Context(), w.client, "all", 1); err != nil {
			t.Fatal(err)
		}

		pause(t.Context(), 100*time.Millisecond)
		r.wantInMemory(t, 1)
		w.moveTo(0)
		pause(t.Context(), 15*time.Second)
		r.wantOpen(w, "", 0)
	})
}
