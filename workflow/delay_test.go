package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestRetryDelays(t *testing.T) {
	const minutes = 3 * time.Minute
	asks := fmt.Errorf("wrapped: %w", workflow.RetryAfter(errPlanned, minutes))
	for name, tt := range map[string]struct {
		option       workflow.Option
		err          error
		moveAt, want time.Duration
	}{
		"default":              {err: errPlanned, want: 50 * time.Millisecond},
		"first delay":          {option: workflow.FirstDelay(minutes), err: errPlanned, want: minutes},
		"retry after":          {option: workflow.FirstDelay(time.Second), err: asks, want: minutes},
		"move in the attempt":  {err: asks, moveAt: 2 * time.Second, want: minutes},
		"move in the delay":    {err: asks, moveAt: time.Minute, want: minutes},
		"longer than Deadline": {err: workflow.RetryAfter(errPlanned, 1000*time.Hour), want: 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var seen attempts
				f := oneStep(func(ctx context.Context) (int, error) {
					seen.begin(ctx)
					return 0, errors.Join(work(ctx, 5*time.Second), tt.err)
				}, tt.option, workflow.GiveUpAfter(2))
				f.Deadline = 10 * time.Minute
				w := newWorld(t, 2, nil, f)
				w.moveTo(1)
				mustStart(t.Context(), t, f, w.client, "x", 0)
				if tt.moveAt > 0 {
					pause(t.Context(), tt.moveAt)
					w.moveTo(0)
				}

				wantResult(t, f, w, 0, errPlanned)
				all := seen.spans()
				if got := all[1].began.Sub(all[0].began) - 5*time.Second; got < tt.want || got > tt.want+time.Second {
					t.Errorf("got a delay of %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestCancelDuringRetryDelay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var seen attempts
		f := oneStep(func(ctx context.Context) (int, error) {
			return seen.begin(ctx), workflow.RetryAfter(errPlanned, 5*time.Hour)
		})
		w := newWorld(t, 1, nil, f)
		mustStart(t.Context(), t, f, w.client, "x", 0)
		awaitStage(t, f, w.client, "x", workflow.Retrying)
		must[any](t)(nil, f.Cancel(t.Context(), w.client, "x", ""))
		wantResult(t, f, w, 0, workflow.ErrCancelled)
		if len(seen.spans()) != 1 {
			t.Errorf("got %d attempts, want 1", len(seen.spans()))
		}
	})
}

func TestContextDeadlineEndsDefaultBackoff(t *testing.T) {
	for _, timeout := range []time.Duration{10 * time.Second, 70 * time.Second} {
		bubble(t, func(t *testing.T) {
			f := newType("late", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				return workflow.Step(ctx, w, "fail", func(context.Context) (int, error) { return 0, errPlanned })
			})
			w := newWorld(t, 1, nil, f)
			mustStart(t.Context(), t, f, w.client, "x", 0)
			began := time.Now()
			wantResult(t, f, w, 0, context.DeadlineExceeded)
			if got := time.Since(began); got > timeout+time.Second/4 {
				t.Errorf("the step ended after %v, want %v", got, timeout)
			}
		})
	}
}

func TestTimeoutOfCompensation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newType("undo", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			began := w.Now()
			_ = w.Sleep(ctx, time.Hour) // the deadline passes
			undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
			defer cancel()
			_ = w.Sleep(w.Always(undo), time.Hour)
			return int(w.Now().Sub(began) / time.Second), nil
		})
		w := newWorld(t, 1, nil, f)
		mustStart(t.Context(), t, f, w.client, "x", 0)
		wantResult(t, f, w, 30, nil)
	})
}

// TestDeadlineExcludesQueue lets each of three attempts wait for longer than Deadline.
func TestDeadlineExcludesQueue(t *testing.T) {
	for _, fault := range []string{"none", "move", "crash"} {
		t.Run(fault, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var seen attempts
				var w *world
				limit := workflow.NewLimit("slots", func(string) int { return 0 })
				f := oneStep(func(ctx context.Context) (int, error) {
					if seen.begin(ctx) < 3 {
						return 0, errors.Join(limit.SetSize(t.Context(), w.client, "all", 0), errPlanned)
					}
					return 3, nil
				}, limit.For("all"))
				f.Deadline = time.Minute
				w = newWorld(t, 2, nil, f, limit)
				w.moveTo(1)
				mustStart(t.Context(), t, f, w.client, "x", 0)
				for i := range 3 {
					pause(t.Context(), 2*time.Minute)
					if i == 1 && fault == "move" {
						w.moveTo(0)
					} else if i == 1 && fault == "crash" {
						w.Kill(w.Nodes[1])
					}
					must[any](t)(nil, limit.SetSize(t.Context(), w.client, "all", 1))
				}
				wantResult(t, f, w, 3, nil)
			})
		})
	}
}

// The wait outside a full queue does not count toward Settings.Deadline either.
func TestDeadlineExcludesFullQueue(t *testing.T) {
	slowtest.Long(t)
	bubble(t, func(t *testing.T) {
		limit := workflow.NewLimit("slots", func(string) int { return 0 })
		r := newResidents(func(ctx context.Context, w *workflow.Run, i int) (int, error) {
			return workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) {
				if i >= workflow.MaxQueue && workflow.Attempt(ctx) == 1 {
					return 0, errPlanned
				}
				return i, nil
			}, limit.For("all"))
		})
		r.Deadline = 30 * time.Second
		w := r.world(t, limit)
		r.startAll(w, workflow.MaxQueue+5)
		pause(t.Context(), 80*time.Second) // longer than the first poll
		must[any](t)(nil, limit.SetSize(t.Context(), w.client, "all", 10))
		pause(t.Context(), 20*time.Second)
		r.wantOpen(w, "", 0)
	})
}
