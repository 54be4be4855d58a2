package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// residents is a workflow type with one shard that counts its runs.
type residents struct {
	*workflow.Type[int, int]
	surroundings
	inMemory, runs atomic.Int64
}

func newResidents(f func(context.Context, *workflow.Run, int) (int, error)) *residents {
	r := &residents{}
	r.Type = workflow.New("long", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		r.runs.Add(1)
		r.inMemory.Add(1)
		defer r.inMemory.Add(-1)
		return f(ctx, w, n)
	})
	r.Shards = 1
	return r
}

func stepResidents(f func(context.Context) (int, error)) *residents {
	return newResidents(func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, w, "work", f)
	})
}

// world returns two nodes, of which the second has the shard.
func (r *residents) world(t *testing.T, others ...persistence.Bindable) *world {
	t.Helper()
	w := newWorld(t, 0, nil)
	w.quick = true
	others = append(others, surrounded{r.Type, &r.surroundings})
	w.client = w.add(others...)
	w.add(others...)
	w.Place()
	w.moveTo(1)
	return w
}

func (r *residents) startAll(w *world, n int) {
	w.t.Helper()
	for i := range n {
		mustStart(w.t.Context(), w.t, r.Type, w.client, fmt.Sprint(i), i)
		pause(w.t.Context(), time.Millisecond)
	}
}

// wantOpen checks the number of workflows in a stage, and that there are no others.
func (r *residents) wantOpen(w *world, stage workflow.Stage, n int) {
	w.t.Helper()
	page := must[workflow.Page](w.t)(r.List(w.t.Context(), w.client, []string{"any"}, workflow.Query{Limit: -1}))
	if page.Open[stage] != n || len(page.Open) != min(n, 1) || page.Silent > 0 {
		w.t.Errorf("got the unfinished workflows %v, want %d %s", page.Open, n, stage)
	}
}

func (r *residents) wantInMemory(t *testing.T, want int64) {
	t.Helper()
	if got := r.inMemory.Load(); got != want {
		t.Errorf("got %d runs in memory, want %d", got, want)
	}
}

// A suspended retry keeps its status, its number of attempts and its deadline, and its history stays short.
func TestSuspendedRetry(t *testing.T) {
	for name, settings := range map[string]workflow.Settings{"attempts": {Attempts: 90}, "deadline": {Deadline: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var seen attempts
				r := stepResidents(func(ctx context.Context) (int, error) {
					n := seen.begin(ctx)
					if last, _ := workflow.LastCheckpoint[int](ctx); workflow.Attempt(ctx) != n || last != n-1 {
						t.Errorf("got attempt %d after checkpoint %d, want attempt %d", workflow.Attempt(ctx), last, n)
					}
					return 0, errors.Join(errPlanned, workflow.Checkpoint(ctx, n))
				})
				r.Attempts, r.Deadline = settings.Attempts, settings.Deadline
				w := r.world(t)
				r.press(admission.Evicting)
				r.startAll(w, 1)
				var s workflow.Status
				for _, fault := range []func(){func() { w.Kill(w.Nodes[1]); w.Nodes[1].End() }, func() {}} {
					pause(t.Context(), 15*time.Minute)
					s = awaitStage(t, r.Type, w.client, "0", workflow.Retrying)
					pause(t.Context(), time.Until(s.Steps[0].Next)+10*time.Second)
					r.wantInMemory(t, 0)
					r.wantOpen(w, workflow.Retrying, 1)
					s = awaitStage(t, r.Type, w.client, "0", workflow.Retrying)
					if n := len(seen.spans()); s.Steps[0].Attempts != n || s.Steps[0].Runs != n || !strings.Contains(s.Why, errPlanned.Error()) {
						t.Errorf("got %+v, want %d failures", s, n)
					}
					fault()
				}

				pause(t.Context(), time.Hour)
				awaitStage(t, r.Type, w.client, "0", workflow.Blocked)
				all := seen.spans()
				if took := all[len(all)-1].began.Sub(s.Began); (r.Attempts > 0 && len(all) != 90) || (r.Deadline > 0 && (took < time.Hour || took > 62*time.Minute)) {
					t.Errorf("got %d attempts in %v", len(all), took)
				}

				history := must[[]byte](t)(r.Export(t.Context(), w.client, "0"))
				if err := r.Replay(history); err != nil || len(history) > 10_000 {
					t.Errorf("got a history of %d bytes and %v, want at most 10 kB", len(history), err)
				}
			})
		})
	}
}

// A node that gets a shard back must not rely on the delays that it knew before.
func TestSuspendedWorkflowReturnsToNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := stepResidents(func(ctx context.Context) (int, error) {
			return 0, []error{workflow.RetryAfter(errPlanned, 5*time.Hour), workflow.RetryAfter(errPlanned, 3*time.Minute), nil}[workflow.Attempt(ctx)-1]
		})
		w := r.world(t)
		r.press(admission.Evicting)
		r.startAll(w, 1)
		pause(t.Context(), time.Second)
		w.moveTo(0)
		must[any](t)(nil, r.Retry(t.Context(), w.client, "0"))
		pause(t.Context(), time.Second)
		w.moveTo(1)
		w.Kill(w.Nodes[0])
		w.Nodes[0].End()
		w.client = w.Nodes[1]
		pause(t.Context(), 6*time.Minute)
		if r.runs.Load() != 3 {
			t.Errorf("got %d runs, want 3", r.runs.Load())
		}
	})
}

// The short delays of a call stay in memory until there is pressure.
func TestCallRetryUnderPressure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var calls atomic.Int64
		broken := persistence.NewState[int]("broken")
		broken.Shards = 1
		get := persistence.Query(broken, "get", func(int, int) (int, error) { calls.Add(1); return 0, errPlanned })
		r := newResidents(func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return get.Ask(ctx, w, "1", 0) })
		r.Deadline = 3 * time.Minute
		w := r.world(t, broken)
		r.startAll(w, 1)
		pause(t.Context(), time.Minute)
		if r.runs.Load() != 1 {
			t.Errorf("got %d runs without pressure, want 1", r.runs.Load())
		}

		r.press(admission.Evicting)
		pause(t.Context(), 131*time.Second)
		r.wantOpen(w, workflow.Blocked, 1)
		if r.runs.Load() < 10 || calls.Load() > 50 {
			t.Errorf("got %d runs and %d calls, want a run for each delay of 5 to 10 s", r.runs.Load(), calls.Load())
		}
	})
}

func TestSuspendedParent(t *testing.T) {
	for _, event := range []string{"none", "crash", "erase", "erase after the end", "terminate"} {
		t.Run(event, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				ctx := t.Context()
				trials := newType("trial", func(ctx context.Context, w *workflow.Run, round int) (int, error) {
					if err := w.Sleep(ctx, time.Hour); err != nil || round == 1 {
						return 7, err
					}
					return 0, workflow.Again(1)
				})
				r := newResidents(func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return trials.Run(ctx, w, "child", 0) })
				w := r.world(t, trials)
				r.press(admission.Evicting)
				r.startAll(w, 1)
				pause(ctx, 20*time.Second)
				r.wantInMemory(t, 0)
				must[any](t)(nil, r.Replay(must[[]byte](t)(r.Export(ctx, w.client, "0"))))
				pause(ctx, 119*time.Minute)
				if s := awaitStage(t, r.Type, w.client, "0", workflow.Waiting); s.Why != "waits for trial/child" || r.runs.Load() > 20 {
					t.Errorf("got %q after %d runs", s.Why, r.runs.Load())
				}

				var err, want error
				switch event {
				case "erase":
					err, want = trials.Erase(ctx, w.client, "child", ""), workflow.ErrCancelled
				case "terminate":
					err, want = trials.Terminate(ctx, w.client, "child", ""), workflow.ErrTerminated
				case "crash":
					w.Kill(w.Nodes[1])
					fallthrough
				default:
					_, err = trials.Wait(ctx, w.client, "child")
					if event == "erase after the end" {
						err = trials.Erase(ctx, w.client, "child", "")
					}
				}

				must[any](t)(nil, err)
				pause(ctx, time.Second)
				r.wantOpen(w, "", 0)
				if got, err := r.Wait(ctx, w.client, "0"); !errors.Is(err, want) || (want == nil && got != 7) {
					t.Errorf("got %d, %v, want 7 or %v", got, err, want)
				}
				if _, err := trials.Status(ctx, w.client, "child"); errors.Is(err, workflow.ErrNotFound) != strings.HasPrefix(event, "erase") {
					t.Errorf("got %v for the status of the child", err)
				}
			})
		})
	}
}

// A parent does not have to wait for its next poll after any crash.
func TestWakeupSurvivesCrashes(t *testing.T) {
	slowtest.Skip(t)
	trials := newType("trial", func(ctx context.Context, w *workflow.Run, n int) (int, error) { return n, w.Sleep(ctx, 30*time.Minute) })
	signups := newType("signup", func(ctx context.Context, w *workflow.Run, n int) (int, error) { return trials.Run(ctx, w, "child", n) })
	runs := 0
	kit := workflowtest.New(t, trials, signups)
	kit.StrictWaits()
	kit.CrashEverywhere(func(kit *workflowtest.Kit) {
		runs++
		if runs > 30 {
			t.Error("the kit crashes at every poll")
		}
		mustStart(t.Context(), t, signups, kit, "x", 1)
		kit.Advance(32 * time.Minute) // a new process finds its reminders within a minute
		if s, err := signups.Status(t.Context(), kit, "x"); err != nil || s.Stage != workflow.Done {
			t.Errorf("got %q, %v, want a finished parent", s.Stage, err)
		}
	})
}

func TestFrequentSignals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newResidents(func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			for {
				if _, err := approve.Receive(ctx, w, time.Hour); err != nil {
					return 0, err
				}
			}
		})
		w := r.world(t)
		r.startAll(w, 1)
		for i := range 100 {
			pause(t.Context(), time.Second)
			must[any](t)(nil, approve.Send(t.Context(), w.client, r.Type, "0", i))
		}

		pause(t.Context(), 15*time.Second)
		r.wantInMemory(t, 0)
		if r.runs.Load() > 3 {
			t.Errorf("got %d runs, want at most 3", r.runs.Load())
		}
	})
}

// Workflows that wait for AtOnce have no goroutine, before and after a crash, and no permit stays unused.
func TestBacklogOfAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := stepResidents(func(ctx context.Context) (int, error) { return 0, work(ctx, time.Second) })
		r.AtOnce = 2
		w := r.world(t)
		before := runtime.NumGoroutine()
		r.startAll(w, 600)
		for _, fault := range []func(){func() {}, func() { w.Kill(w.Nodes[1]); w.Nodes[1].End() }} {
			fault()
			pause(t.Context(), 65*time.Second)
			if runtime.NumGoroutine()-before > 300 {
				t.Errorf("got %d more goroutines, want at most 300", runtime.NumGoroutine()-before)
			}
		}
		pause(t.Context(), 240*time.Second) // including a minute until the node finds the reminders
		r.wantOpen(w, "", 0)
	})
}

func TestResumptionUnderPressure(t *testing.T) {
	for level, want := range map[admission.Pressure][2]int64{admission.Evicting: {300, 300}, admission.Rejecting: {50, 130}} {
		bubble(t, func(t *testing.T) {
			r := newResidents(func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
				if err := w.Sleep(ctx, 10*time.Second); err != nil {
					return 0, err
				}
				return workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) { return 0, work(ctx, 20*time.Second) })
			})
			w := r.world(t)
			r.startAll(w, 300)
			r.press(level)
			pause(t.Context(), 15*time.Second)
			if r.inMemory.Load() < want[0] || r.inMemory.Load() > want[1] {
				t.Errorf("level %d: got %d runs, want %d to %d", level, r.inMemory.Load(), want[0], want[1])
			}
			pause(t.Context(), time.Minute)
			r.wantOpen(w, "", 0)
		})
	}
}

// Retries are paced only after pressure, and only while they fail.
func TestRetryPacing(t *testing.T) {
	slowtest.Long(t)
	bubble(t, func(t *testing.T) {
		const n = 2200
		var calls atomic.Int64
		var up atomic.Bool
		r := stepResidents(func(context.Context) (int, error) {
			calls.Add(1)
			if up.Load() {
				return 0, nil
			}
			return 0, workflow.RetryAfter(errPlanned, 10*time.Second)
		})
		w := r.world(t)
		r.startAll(w, n)
		pause(t.Context(), 11*time.Second)
		if calls.Swap(0) != 2*n {
			t.Error("retries were delayed without pressure")
		}

		r.press(admission.Evicting)
		pause(t.Context(), 4500*time.Millisecond)
		r.wantInMemory(t, 0)
		pause(t.Context(), 3*time.Second)
		r.press(admission.NoPressure)
		pause(t.Context(), 9*time.Second)
		if calls.Load() < 400 || calls.Load() > 600 {
			t.Errorf("got %d attempts in 10 s, want about 500", calls.Load())
		}

		up.Store(true)
		pause(t.Context(), 12*time.Second)
		r.wantOpen(w, "", 0)
	})
}

// The former owner of moved workflows must not spend its limited retries on them.
func TestRetryPacingAfterMove(t *testing.T) {
	slowtest.Long(t)
	bubble(t, func(t *testing.T) {
		const n = 2400
		var succeeded atomic.Int64
		var up atomic.Bool
		r := stepResidents(func(context.Context) (int, error) {
			if up.Load() {
				succeeded.Add(1)
				return 0, nil
			}
			return 0, workflow.RetryAfter(errPlanned, 10*time.Second)
		})
		r.Shards = 8
		w := r.world(t)
		moveShards := func(from int, to *shardtest.Node) {
			for shard := from; shard < r.Shards; shard++ {
				if k := (placement.Key{Type: "long", Shard: shard}); w.Owner(k) != to {
					w.MoveNow(k, to)
				}
			}
		}
		moveShards(0, w.Nodes[1])
		r.startAll(w, n)

		r.press(admission.Evicting)
		pause(t.Context(), 5*time.Second)
		r.wantInMemory(t, 0)
		r.press(admission.NoPressure)
		moveShards(1, w.Nodes[0])

		up.Store(true)
		pause(t.Context(), 12*time.Second)
		if got := succeeded.Load(); got != n {
			t.Errorf("got %d successful steps after the longest backoff, want %d", got, n)
		}
	})
}

// Retries take only a share of the memory limit, even without pressure.
func TestRetriesWithMemoryLimit(t *testing.T) {
	slowtest.Skip(t)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(160 << 20)) // enough for 512 runs
	bubble(t, func(t *testing.T) {
		r := stepResidents(func(context.Context) (int, error) { return 0, workflow.RetryAfter(errPlanned, 10*time.Second) })
		r.startAll(r.world(t), 600)
		r.wantInMemory(t, 512)
	})
}

// Steps that wait for a slot leave memory only under pressure. They still start without delay.
func TestSuspendedSlotWaits(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for name, tt := range slowtest.Sorted(map[string]struct {
		level       admission.Pressure
		n, inMemory int
		crash       bool
	}{
		"full queue":      {n: workflow.MaxQueue + 50, inMemory: workflow.MaxQueue + 50},
		"pressure":        {level: admission.Evicting, n: 80},
		"crash of keeper": {n: 80, inMemory: 80, crash: true},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			bubble(t, func(t *testing.T) {
				var size atomic.Int64
				limit, order := workflow.NewLimit("slots", func(string) int { return int(size.Load()) }), make(chan int, 2*tt.n)
				r := newResidents(func(ctx context.Context, w *workflow.Run, i int) (int, error) {
					return workflow.Step(ctx, w, "work", func(context.Context) (int, error) { order <- i; return i, nil }, limit.For("all"))
				})
				w := r.world(t, limit)
				if k := (placement.Key{Type: "slots", Shard: sharding.ShardOf("all", sharding.DefaultShards)}); w.Owner(k) != w.Nodes[1] {
					w.MoveNow(k, w.Nodes[1])
				}

				r.press(tt.level)
				r.startAll(w, tt.n)
				pause(t.Context(), 15*time.Second)
				r.wantInMemory(t, int64(tt.inMemory))
				if tt.crash {
					w.Kill(w.Nodes[1])
					pause(t.Context(), 70*time.Second)
				}

				size.Store(1)
				pause(t.Context(), 20*time.Second)
				r.wantOpen(w, "", 0)
				var got []int
				for len(order) > 0 {
					got = append(got, <-order)
				}
				if len(got) != tt.n || !slices.IsSorted(got[:min(tt.n, workflow.MaxQueue)]) {
					t.Errorf("got the order %v, want %d steps in order", got, tt.n)
				}
			})
		})
	}
}
