package workflow_test

import (
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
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
						attempts++
						if attempts < 15 {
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
				r.wantOpen(w, "", 0)
				if r.runs.Load() != n {
					t.Errorf("got %d runs, want %d", r.runs.Load(), n)
				}
			})
		})
	}
}

// Waiting parents stay in memory only within the limits of Passivation. Finished ones no longer count.
func TestWaitingParentsWithinPassivation(t *testing.T) {
	slowtest.Skip(t)
	const n = 6
	for limits, want := range map[sharding.Passivation]int32{{MaxBytes: 10_000}: 2, {MaxEntities: 3}: 3, {MaxBytes: 1 << 20}: n} {
		var resident atomic.Int32
		reviews := workflow.New("review", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 0, w.Sleep(ctx, 45*time.Second) })
		documents := workflow.New("document", func(ctx context.Context, w *workflow.Run, _ string) (int, error) {
			resident.Add(1)
			defer resident.Add(-1)
			return reviews.Run(ctx, w, w.ID(), 0)
		})
		documents.Passivation, documents.Shards, reviews.Shards = limits, 2, 2
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{documents, reviews}}, func(c *holdfasttest.Cluster) {
			for round := range 2 {
				for i := range n {
					if err := documents.Start(c.Context(), c, fmt.Sprint(round, "-", i), strings.Repeat("x", 3000)); err != nil {
						c.Fatal(err)
					}
					time.Sleep(6 * time.Second)
				}
				if got := resident.Load(); got != want {
					c.Errorf("%+v: got %d parents in memory, want %d", limits, got, want)
				}
				time.Sleep(45 * time.Second)
				if _, err := documents.Wait(c.Context(), c, fmt.Sprint(round, "-", n-1)); err != nil {
					c.Error(err)
				}
			}
		})
	}
}
