package workflow_test

import (
	"context"
	"runtime/debug"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/workflow"
)

// Workflows are not replayed between attempts unless that is needed to save memory, so a local counter keeps working.
func TestLocalCounterOfAttempts(t *testing.T) {
	for name, tt := range map[string]struct {
		backoff time.Duration
		level   admission.Pressure
	}{
		"default":                  {},
		"long backoff":             {backoff: 5 * time.Minute},
		"pressure from other data": {level: admission.Evicting},
	} {
		t.Run(name, func(t *testing.T) {
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(4 << 30))
			bubble(t, func(t *testing.T) {
				r := newResidents(func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
					attempts := 0
					return workflow.Step(ctx, w, "poll", func(context.Context) (int, error) {
						if attempts++; attempts < 15 {
							return 0, errPlanned
						}
						return attempts, nil
					})
				})
				r.Backoff = tt.backoff
				w := r.world(t)
				for _, m := range r.memories {
					m.Set(tt.level)
				}
				const n = 40
				r.startAll(w, n)
				pause(t.Context(), 20*time.Minute)
				if r.wantOpen(w, "", 0); r.runs.Load() != n {
					t.Errorf("got %d runs, want %d", r.runs.Load(), n)
				}
			})
		})
	}
}
