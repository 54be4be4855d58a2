package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestWaitingStepsDoNotDelayOthers(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		f := newType("webhook", func(ctx context.Context, w *workflow.Run, answers bool) (int, error) {
			return workflow.Step(ctx, w, "call", func(ctx context.Context) (int, error) {
				if !answers { // the customer's server takes the connection and says nothing
					<-ctx.Done()
				}
				return 1, ctx.Err()
			})
		})
		w := newWorld(t, 1, nil, f)
		ctx := within(t, time.Hour)
		for i := range 3 * workflow.DefaultAtOnce {
			mustStart(ctx, t, f, w.client, fmt.Sprint("dead", i), false)
		}

		began := time.Now()
		if got, err := f.Run(ctx, w.client, "fine", true); got != 1 || err != nil {
			t.Errorf("got %d, %v, want 1", got, err)
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("got the end after %v, want it within 5 s", took)
		}
	})
}

func TestWithAtOnceAStepKeepsItsTurn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var now, most atomic.Int64
		f := newType("partner", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			return workflow.Step(ctx, w, "call", func(context.Context) (int, error) {
				most.Store(max(most.Load(), now.Add(1)))
				defer now.Add(-1)
				time.Sleep(time.Minute)
				return 1, nil
			})
		})
		f.AtOnce = 2
		w := newWorld(t, 1, nil, f)
		ctx := within(t, time.Hour)
		for i := range 6 {
			mustStart(ctx, t, f, w.client, fmt.Sprint(i), i)
		}

		for i := range 6 {
			if _, err := f.Wait(ctx, w.client, fmt.Sprint(i)); err != nil {
				t.Error(err)
			}
		}

		if most.Load() != 2 {
			t.Errorf("got %d steps at once, want 2", most.Load())
		}
	})
}

func TestGracefulStopReportsNoStepFailure(t *testing.T) {
	for name, long := range map[string]bool{"a step that fails": false, "a step that ignores its ctx": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var down atomic.Bool
				f := newType("charge", func(ctx context.Context, w *workflow.Run, _ int) (string, error) {
					return workflow.Step(ctx, w, "card", func(context.Context) (string, error) {
						if down.Load() && long {
							time.Sleep(time.Minute)
						}
						if down.Load() {
							return "", errors.New("the provider does not answer")
						}
						return "paid", nil
					})
				})
				f.Shards = 1
				w := newWorld(t, 2, nil, f)
				down.Store(true)
				mustStart(within(t, time.Minute), t, f, w.client, "order", 1)
				shard := placement.Key{Type: "charge"}
				for range 6 {
					pause(t.Context(), 10*time.Second)
					to := w.Nodes[0]
					if w.Owner(shard) == to {
						to = w.Nodes[1]
					}
					w.MoveNow(shard, to)
				}

				down.Store(false)
				if got, err := f.Wait(within(t, 3*time.Minute), w.client, "order"); got != "paid" || err != nil {
					t.Errorf("got %q, %v, want paid", got, err)
				}
			})
		})
	}
}

func TestSlowCallGetsLongerTimeout(t *testing.T) {
	for name, heeds := range map[string]bool{"ignores its ctx": false, "heeds its ctx": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var runs atomic.Int64
				accounts := persistence.NewType("slow", func(n int, _ struct{}) int { return n + 1 })
				pay := persistence.HandleResult(accounts, "pay", func(ctx context.Context, _ persistence.Result[int], _ int) ([]struct{}, error) {
					runs.Add(1)
					if !heeds {
						ctx = context.Background()
					}
					pause(ctx, 8*time.Second)
					return []struct{}{{}}, ctx.Err()
				}, func(r persistence.Result[int]) int { return r.State })
				f := newType("payer", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
					return pay.Ask(ctx, w, "anna", 1)
				})
				w := newWorld(t, 1, nil, accounts, f)
				got, err := f.Run(within(t, time.Minute), w.client, "x", 1)
				if n := runs.Load(); got != 1 || err != nil || n > 2 || (!heeds && n > 1) {
					t.Errorf("got %d, %v after %d runs, want 1 after 1, or 2 if the function heeds its ctx", got, err, n)
				}
			})
		})
	}
}
