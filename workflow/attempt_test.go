package workflow_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/workflow"
)

// running returns a world in which workflow "x" has been running on node 1 for 20 seconds.
func running(t *testing.T, f *workflow.Type[int, int]) *world {
	t.Helper()
	w := newWorld(t, 2, nil, f)
	w.moveTo(1)
	mustStart(t.Context(), t, f, w.client, "x", 0)
	pause(t.Context(), 20*time.Second)
	return w
}

// crashOwner kills the owner of the type "long", which a new node replaces.
func (w *world) crashOwner(f *workflow.Type[int, int]) {
	k := placement.Key{Type: "long"}
	owner, next := w.Owner(k), w.add(f)
	w.ByHand = true
	w.Kill(owner)
	w.Assign(k, next)
	must[workflow.Status](w.t)(f.Status(w.t.Context(), w.client, "x")) // its reminder would take a minute
	pause(w.t.Context(), 20*time.Second)
}

func TestStepLosesThreeNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		attempts int
		option   workflow.Option
		want     workflow.Stage
	}{
		"by default":          {want: workflow.Blocked},
		"with few Attempts":   {attempts: 1, want: workflow.Blocked},
		"with more Attempts":  {attempts: 10, want: workflow.Done},
		"with the option":     {option: workflow.Attempts(4), want: workflow.Done},
		"with GiveUpAfter(4)": {option: workflow.GiveUpAfter(4), want: workflow.Done},
		"with GiveUpAfter(3)": {option: workflow.GiveUpAfter(3), want: workflow.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var started atomic.Int64
				f := oneStep(func(ctx context.Context) (int, error) {
					started.Add(1)
					return workflow.Attempt(ctx), work(ctx, time.Minute)
				}, tt.option)
				f.Attempts = tt.attempts
				w := running(t, f)
				for range 3 {
					w.crashOwner(f)
				}

				pause(t.Context(), time.Minute)
				s := must[workflow.Status](t)(f.Status(t.Context(), w.client, "x"))
				want := map[bool]int64{true: 4, false: 3}[tt.want == workflow.Done]
				if s.Stage != tt.want || started.Load() != want || s.Steps[0].Runs != int(want) {
					t.Fatalf("got %s (%s) after %d attempts, reported as %d; want %s after %d", s.Stage, s.Why, started.Load(), s.Steps[0].Runs, tt.want, want)
				}
				if tt.want == workflow.Done {
					wantResult(t, f, w, 4, nil)
				}
				if tt.want == workflow.Failed {
					wantResult(t, f, w, 0, workflow.ErrInterrupted)
				}
			})
		})
	}
}

func TestGiveUpAfterZero(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := oneStep(func(context.Context) (int, error) { return 1, nil }, workflow.GiveUpAfter(0))
		if s := awaitStage(t, f, running(t, f).client, "x", workflow.Blocked); !strings.Contains(s.Why, "GiveUpAfter") {
			t.Errorf("got %q, want the name of the option", s.Why)
		}
	})
}

// A checkpoint is stored even if Checkpoint is never called again, and does not count as a run.
func TestLastCallOfCheckpointIsStored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := oneStep(func(ctx context.Context) (int, error) {
			if job, ok := workflow.LastCheckpoint[int](ctx); ok {
				return job, nil
			}
			return 0, errors.Join(workflow.Checkpoint(ctx, 1), work(ctx, time.Second), workflow.Checkpoint(ctx, 7), work(ctx, time.Minute))
		})
		w := running(t, f)
		w.crashOwner(f)
		wantResult(t, f, w, 7, nil)
		if s := must[workflow.Status](t)(f.Status(t.Context(), w.client, "x")); s.Steps[0].Runs != 2 {
			t.Errorf("got %d runs, want 2", s.Steps[0].Runs)
		}
	})
}

func TestInvalidCheckpoint(t *testing.T) {
	bubble(t, func(t *testing.T) {
		if err := workflow.Checkpoint(t.Context(), 1); err == nil {
			t.Error("a checkpoint outside a Step was accepted")
		}
		f := oneStep(func(ctx context.Context) (int, error) {
			if workflow.Attempt(ctx) == 2 {
				if n, ok := workflow.LastCheckpoint[int](ctx); ok {
					t.Errorf("a string was decoded as %d", n)
				}
				text, _ := workflow.LastCheckpoint[string](ctx)
				return len(text), nil
			}
			err := workflow.Checkpoint(ctx, "valid")
			if err := workflow.Checkpoint(ctx, strings.Repeat("x", workflow.MaxCheckpoint)); !errors.Is(err, workflow.ErrTooLarge) {
				t.Errorf("got %v, want ErrTooLarge", err)
			}
			if err := workflow.Checkpoint(ctx, struct{ frame int }{1}); err == nil {
				t.Error("a checkpoint whose field would be lost was accepted")
			}
			return 0, errors.Join(err, errors.New("no connection"))
		})
		wantResult(t, f, running(t, f), len("valid"), nil)
	})
}

// A function may return a partial result or a permanent error when its context is canceled. After an
// interruption, that is not the outcome of the step.
func TestResultOfInterruptedAttemptIsIgnored(t *testing.T) {
	for name, err := range map[string]error{"partial": nil, "permanent": workflow.Permanent(context.Canceled), "failure": context.Canceled} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := oneStep(func(ctx context.Context) (int, error) {
					if work(ctx, time.Minute) == nil {
						return workflow.Attempt(ctx), nil
					}
					if !errors.Is(context.Cause(ctx), workflow.ErrInterrupted) {
						t.Errorf("got the cause %v, want ErrInterrupted", context.Cause(ctx))
					}
					return -1, err
				}, workflow.Attempts(1))
				w := handedOver(t, f)
				// The lease expires, but the next owner still waits for the attempt.
				w.Net.Cut(w.Nodes[1].Self(), w.Nodes[2].Self())
				pause(t.Context(), 10*time.Second)
				w.Net.Cut(w.Nodes[1].Self(), w.Nodes[3].Self())
				w.moveTo(3)
				pause(t.Context(), 7*time.Second)
				w.Net.Heal()
				wantResult(t, f, w, 2, nil)
			})
		})
	}
}

// A Step that uses the context of the workflow's function is handed over too, and the function's deferred
// calls wait for it.
func TestHandoverWithOuterContext(t *testing.T) {
	for _, main := range []string{"runs the step", "waits for the branch", "sleeps"} {
		t.Run(main, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var seen attempts
				f := workflow.New("long", func(outer context.Context, w *workflow.Run, _ int) (int, error) {
					outer, cancel := context.WithCancel(outer)
					defer cancel()
					step := func(ctx context.Context, w *workflow.Run) (int, error) {
						return workflow.Step(ctx, w, "work", func(context.Context) (int, error) { return seen.begin(outer), work(outer, time.Minute) })
					}
					if main == "runs the step" {
						return step(outer, w)
					}
					branch := workflow.Go(outer, w, "branch", step)
					if main == "sleeps" {
						if err := w.Sleep(outer, 30*time.Second); err != nil {
							return 0, err
						}
					}
					return branch.Get(outer)
				})
				f.Shards = 1
				wantResult(t, f, handedOver(t, f), 1, nil)
				pause(t.Context(), 5*time.Second)
				if all := seen.spans(); len(all) != 1 || all[0].ended.IsZero() {
					t.Errorf("got attempts %v, want one whose context has been canceled by now", all)
				}
			})
		})
	}
}
