package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestStepInOutage checks that a step runs once, whatever needs the store while that is unavailable.
func TestStepInOutage(t *testing.T) {
	for _, during := range []string{"result", "checkpoint", "signal", "move", "handed over", "slot", "generation"} {
		for _, fault := range []string{"hangs", "loses responses"} {
			t.Run(during+", store "+fault, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					var seen attempts
					var s surroundings
					limit := workflow.NewLimit("slots", func(string) int { return 1 })
					f := oneStep(func(ctx context.Context) (int, error) {
						n := seen.begin(ctx)
						if during == "result" || during == "move" {
							return n, work(ctx, 15*time.Second)
						}
						if during == "signal" {
							return n, work(ctx, time.Minute)
						}
						_, err := encodeVideo(ctx, 60, new(atomic.Int64))
						return n, err
					}, workflow.GiveUpAfter(1), limit.For("all"))
					w := newWorld(t, 3, nil, surrounded{f, &s}, surrounded{limit, &s})
					w.moveTo(1)
					mustStart(t.Context(), t, f, w.client, "x", 0)
					pause(t.Context(), 5*time.Second)
					if during == "handed over" {
						w.moveTo(2)
					}

					until := &s.hangsUntil
					if fault != "hangs" {
						until = &s.losesUntil
					}
					until.Store(time.Now().Add(40 * time.Second).UnixNano())
					switch during {
					case "signal":
						_ = approve.Send(within(t, 10*time.Second), w.client, f, "x", 1)
					case "slot":
						_ = limit.SetSize(within(t, 10*time.Second), w.client, "all", 2)
					case "move":
						w.Move(placement.Key{Type: "long"}, w.Nodes[2])
					case "generation":
						w.NextGeneration(func() {})
					}
					wantResult(t, f, w, 1, nil)
				})
			})
		}
	}
}

// TestUnstoredResultAfterMove moves a shard while the result of a step cannot be stored. The old owner then cannot
// reach the new one, as when that is overloaded or waits for a slow store.
func TestUnstoredResultAfterMove(t *testing.T) {
	tests := []struct {
		name string
		// then runs 10 seconds after the new owner has loaded the workflow.
		then        func(w *world)
		wantAttempt int
		wantWithin  time.Duration
	}{
		{"contact is restored", func(w *world) { w.Net.Heal() }, 1, 10 * time.Second},
		{"old owner crashes", func(w *world) { w.Kill(w.Nodes[1]) }, 2, 3 * time.Second},
		{"contact is lost for good", func(*world) {}, 2, 10 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var seen attempts
				var s surroundings
				f := oneStep(func(ctx context.Context) (int, error) {
					n := seen.begin(ctx)
					if n == 1 {
						s.hangsUntil.Store(time.Now().Add(20 * time.Second).UnixNano())
					}
					return n, nil
				})
				w := newWorld(t, 3, nil, surrounded{f, &s})
				w.moveTo(1)
				mustStart(t.Context(), t, f, w.client, "x", 0)
				pause(t.Context(), time.Second)

				k := placement.Key{Type: "long"}
				w.Move(k, w.Nodes[2])
				waittest.Until(t, "the shard has moved", func() bool { return w.Owner(k) == w.Nodes[2] })
				w.Net.Cut(w.Nodes[1].Self(), w.Nodes[2].Self())
				must[workflow.Status](t)(f.Status(within(t, time.Minute), w.client, "x")) // loads the entity
				pause(t.Context(), 10*time.Second)
				if n := len(seen.spans()); n != 1 {
					t.Fatalf("got %d attempts while the old owner has the result, want 1", n)
				}

				tt.then(w)
				if got, err := f.Wait(within(t, tt.wantWithin), w.client, "x"); got != tt.wantAttempt || err != nil {
					t.Errorf("got attempt %d, %v, want %d", got, err, tt.wantAttempt)
				}
			})
		})
	}
}

// TestStoppedRunIsNotAwaited loads a workflow whose history refers to a stopped run on a node that is alive.
func TestStoppedRunIsNotAwaited(t *testing.T) {
	t.Run("it has blocked", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			var seen attempts
			limit := workflow.NewLimit("slots", func(string) int { return 1 })
			f := oneStep(func(ctx context.Context) (int, error) {
				if seen.begin(ctx) == 1 {
					return 0, errPlanned
				}
				return 7, nil
			}, workflow.Attempts(1), limit.For("all"))
			w := newWorld(t, 3, nil, f, limit)
			w.moveTo(1)
			mustStart(t.Context(), t, f, w.client, "x", 0)
			awaitStage(t, f, w.client, "x", workflow.Blocked)

			// The next run waits for a slot, so it writes nothing before the move.
			must[any](t)(nil, limit.SetSize(t.Context(), w.client, "all", 0))
			must[any](t)(nil, f.Retry(t.Context(), w.client, "x"))
			pause(t.Context(), time.Second)
			w.moveTo(2)
			must[any](t)(nil, limit.SetSize(t.Context(), w.client, "all", 1))
			if got, err := f.Wait(within(t, 3*time.Second), w.client, "x"); got != 7 || err != nil {
				t.Errorf("got %d, %v, want 7", got, err)
			}
		})
	})

	t.Run("it has given up on this node", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			f := oneStep(func(ctx context.Context) (int, error) {
				if workflow.Attempt(ctx) == 1 {
					return 0, work(ctx, time.Hour)
				}
				return 7, nil
			})
			w := newWorld(t, 1, nil, f)
			mustStart(t.Context(), t, f, w.client, "x", 0)
			pause(t.Context(), time.Second)

			// The shard has no owner for longer than the run keeps trying, and then the cluster forms again.
			w.SetStatus(w.client.Self(), member.Joining)
			w.Expire(w.client)
			pause(t.Context(), 2*time.Minute)
			w.NextGeneration(func() {})
			w.SetStatus(w.client.Self(), member.Up)
			w.Place()
			if got, err := f.Wait(within(t, 3*time.Second), w.client, "x"); got != 7 || err != nil {
				t.Errorf("got %d, %v, want 7", got, err)
			}
		})
	})
}

// TestStepsOnSurvivor crashes one of two nodes, after which the other one starts a new generation.
func TestStepsOnSurvivor(t *testing.T) {
	slowtest.Skip(t)
	var first [12]atomic.Pointer[holdfast.Node]
	f := newType("reply", func(ctx context.Context, w *workflow.Run, i int) (int, error) {
		return workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) {
			first[i].CompareAndSwap(nil, holdfast.NodeOf(ctx))
			return workflow.Attempt(ctx), work(ctx, 15*time.Second)
		})
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{f}}, func(c *holdfasttest.Cluster) {
		pause(c.Context(), 10*time.Second)
		for i := range first {
			if err := f.Start(c.Context(), c, fmt.Sprint(i), i); err != nil {
				c.Fatal(err)
			}
		}

		pause(c.Context(), time.Second)
		c.Kill(1)
		survived := 0
		for i := range first {
			if first[i].Load() != c.Node(0) {
				continue
			}
			survived++
			if n, err := f.Wait(c.Context(), c.Node(0), fmt.Sprint(i)); n != 1 || err != nil {
				c.Errorf("workflow %d: got attempt %d, %v, want the first", i, n, err)
			}
		}

		if survived == 0 {
			c.Error("no step has run on the survivor")
		}
	})
}

// TestHandoverToFullNode checks that a result is stored while the new owner has no permit.
func TestHandoverToFullNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := workflow.New("long", func(ctx context.Context, w *workflow.Run, seconds int) (int, error) {
			return workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) {
				return workflow.Attempt(ctx), work(ctx, time.Duration(seconds)*time.Second)
			})
		})
		f.Shards, f.AtOnce = 1, 1
		w := newWorld(t, 3, nil, f)
		w.moveTo(2)
		mustStart(t.Context(), t, f, w.client, "slow", 200)
		pause(t.Context(), 2*time.Second)
		w.moveTo(1)
		mustStart(t.Context(), t, f, w.client, "x", 10)
		pause(t.Context(), 2*time.Second)
		w.moveTo(2)
		pause(t.Context(), 15*time.Second)
		w.Kill(w.Nodes[1])
		wantResult(t, f, w, 1, nil)
	})
}

func TestResumeAfterClockWasAhead(t *testing.T) {
	for _, after := range []string{"start", "sleep", "signal", "again"} {
		t.Run(after, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var finished atomic.Bool
				f := workflow.New("long", func(ctx context.Context, w *workflow.Run, round int) (int, error) {
					switch {
					case after == "sleep":
						_ = w.Sleep(ctx, 3*time.Second)
					case after == "signal":
						_, _ = approve.Receive(ctx, w, time.Hour)
					case after == "again" && round == 0:
						return 0, workflow.Again(1)
					}
					n, err := workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) { return 1, work(ctx, 20*time.Second) })
					finished.Store(true)
					return n, err
				})
				f.Shards = 1
				w := newWorld(t, 1, nil, f)
				ahead := w.Start(setup(w, func() time.Time { return time.Now().Add(time.Hour) }, f))
				w.moveTo(1)
				mustStart(t.Context(), t, f, w.client, "x", 0)
				pause(t.Context(), 5*time.Second)
				if after == "signal" {
					must[any](t)(nil, approve.Send(t.Context(), w.client, f, "x", 1))
				}

				pause(t.Context(), 5*time.Second)
				w.Kill(ahead)
				pause(t.Context(), 2*time.Minute)
				if !finished.Load() {
					t.Error("the workflow has not resumed")
				}
			})
		})
	}
}

func TestStepBeforePanicRunsOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var seen attempts
		var panicked atomic.Bool
		f := newType("long", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			n, err := workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) { return seen.begin(ctx), nil })
			if !panicked.Swap(true) {
				panic("once")
			}
			return n, err
		})
		w := newWorld(t, 1, nil, f)
		mustStart(t.Context(), t, f, w.client, "x", 0)
		wantResult(t, f, w, 1, nil)
	})
}

func TestStepWhileOtherBranchBlocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var seen attempts
		f := newType("long", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			workflow.Go(ctx, w, "failing", func(ctx context.Context, w *workflow.Run) (int, error) {
				return workflow.Step(ctx, w, "fail", func(ctx context.Context) (int, error) {
					if workflow.Attempt(ctx) == 1 {
						return 0, errors.Join(work(ctx, time.Second), errPlanned)
					}
					return 0, nil
				}, workflow.Attempts(1))
			})
			return workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) { return seen.begin(ctx), work(ctx, time.Minute) })
		})
		w := newWorld(t, 1, nil, f)
		mustStart(t.Context(), t, f, w.client, "x", 0)
		pause(t.Context(), 2*time.Minute)
		awaitStage(t, f, w.client, "x", workflow.Blocked)
		must[any](t)(nil, f.Retry(t.Context(), w.client, "x"))
		wantResult(t, f, w, 1, nil)
	})
}
