package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// counted runs a step that increments n, unless its context is done.
func counted(ctx context.Context, w *workflow.Run, n *atomic.Int32) error {
	_, err := workflow.Step(ctx, w, "count", func(ctx context.Context) (int32, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		return n.Add(1), nil
	})
	return err
}

func wantBlocked[I, O any](t *testing.T, r sharding.Router, typ *workflow.Type[I, O], id, reason string) {
	t.Helper()
	if s, err := typ.Status(t.Context(), r, id); err != nil || s.Stage != workflow.Blocked || !strings.Contains(s.Why, reason) {
		t.Fatalf("got stage %q (%s), %v, want it blocked with %q", s.Stage, s.Why, err, reason)
	}
}

func TestTimeoutSurvivesReplay(t *testing.T) {
	nap := func(ctx context.Context, w *workflow.Run) error { return w.Sleep(ctx, 7*time.Minute) }
	for name, once := range map[string]func(context.Context, *workflow.Run) error{
		"sleep": nap,
		"shorter timeout inside": func(ctx context.Context, w *workflow.Run) error {
			attempt, cancel := context.WithTimeout(ctx, 8*time.Minute)
			defer cancel()
			return nap(attempt, w)
		},
		"branch": func(ctx context.Context, w *workflow.Run) error {
			_, err := workflow.Go(ctx, w, "nap", func(ctx context.Context, w *workflow.Run) (bool, error) { return true, nap(ctx, w) }).Get(ctx)
			return err
		},
		"step": func(ctx context.Context, w *workflow.Run) error {
			if _, err := takes(ctx, w, 4*time.Minute); err != nil {
				return err
			}
			return w.Sleep(context.WithoutCancel(ctx), 10*time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var refunds atomic.Int32
			typ := workflow.New("poll", func(ctx context.Context, w *workflow.Run, _ int) (time.Duration, error) {
				began := w.Now()
				ctx, cancel := context.WithTimeout(ctx, time.Hour)
				defer cancel()
				var err error
				for err == nil {
					err = once(ctx, w)
				}
				if !errors.Is(err, context.DeadlineExceeded) {
					return 0, err
				}
				return w.Now().Sub(began).Round(time.Minute), counted(w.Always(ctx), w, &refunds)
			})
			if got, err := runToEnd(t, workflowtest.New(t, typ), typ, "1", 0); got != time.Hour || err != nil || refunds.Load() != 1 {
				t.Errorf("got %v, %v and %d compensations, want an hour and 1", got, err, refunds.Load())
			}
		})
	}
}

func TestWithoutCancelRunsAfterCancel(t *testing.T) {
	var refunds atomic.Int32
	typ := workflow.New("order", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		err := w.Sleep(ctx, 24*time.Hour)
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return false, errors.Join(err, counted(cleanup, w, &refunds), counted(ctx, w, &refunds))
	})
	kit := workflowtest.New(t, typ)
	if err := errors.Join(typ.Start(t.Context(), kit, "1", 0), typ.Cancel(t.Context(), kit, "1", "")); err != nil {
		t.Fatal(err)
	}
	if _, err := typ.Wait(t.Context(), kit, "1"); !errors.Is(err, workflow.ErrCancelled) || refunds.Load() != 1 {
		t.Errorf("got %v after %d steps, want ErrCancelled after 1", err, refunds.Load())
	}
}

func TestInterruptedWaitForChild(t *testing.T) {
	slowtest.Skip(t)
	type child = *workflow.Type[bool, bool]
	run := func(ctx context.Context, w *workflow.Run, c child, stubborn bool) (bool, error) {
		return c.Run(ctx, w, "1", stubborn)
	}
	startAndWait := func(ctx context.Context, w *workflow.Run, c child, stubborn bool) (bool, error) {
		if err := c.Start(ctx, w, "1", stubborn); err != nil {
			return false, err
		}
		return c.Wait(ctx, w, "1")
	}
	for name, test := range map[string]struct {
		await             func(context.Context, *workflow.Run, child, bool) (bool, error)
		timeout, stubborn bool
		want              error
		wantShipped       int32
	}{
		"Run, canceled":           {await: run, want: workflow.ErrCancelled},
		"Wait, canceled":          {await: startAndWait, want: workflow.ErrCancelled},
		"Run, timeout":            {await: run, timeout: true, want: context.DeadlineExceeded},
		"Wait, timeout":           {await: startAndWait, timeout: true, want: context.DeadlineExceeded, wantShipped: 1},
		"child that ships anyway": {await: run, stubborn: true, wantShipped: 1},
		"not a child": {want: workflow.ErrCancelled, wantShipped: 1, await: func(ctx context.Context, w *workflow.Run, c child, _ bool) (bool, error) {
			if _, err := workflow.Step(ctx, w, "start", func(ctx context.Context) (bool, error) {
				return true, c.Start(ctx, sharding.RouterOf(ctx), "1", false)
			}); err != nil {
				return false, err
			}
			return c.Wait(ctx, w, "1")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var shipped atomic.Int32
			parcels := workflow.New("parcel", func(ctx context.Context, w *workflow.Run, stubborn bool) (bool, error) {
				if stubborn {
					ctx = w.Always(ctx)
				}
				if err := w.Sleep(ctx, 2*time.Hour); err != nil {
					return false, err
				}
				return true, counted(ctx, w, &shipped)
			})
			orders := workflow.New("order", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
				if test.timeout {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, time.Hour)
					defer cancel()
				}
				_, err := test.await(ctx, w, parcels, test.stubborn)
				return errors.Is(err, test.want), nil
			})
			kit := workflowtest.New(t, orders, parcels)
			if err := orders.Start(t.Context(), kit, "1", 0); err != nil {
				t.Fatal(err)
			}

			kit.Advance(time.Minute)
			if !test.timeout {
				if err := orders.Cancel(t.Context(), kit, "1", ""); err != nil {
					t.Fatal(err)
				}
			}

			if ok, err := runToEnd(t, kit, orders, "1", 0); !ok || err != nil {
				t.Errorf("the wait did not return %v (%v)", test.want, err)
			}
			kit.Advance(3 * time.Hour)
			if shipped.Load() != test.wantShipped {
				t.Errorf("got %d shipments, want %d", shipped.Load(), test.wantShipped)
			}
		})
	}
}

var errSoldOut = sharding.Reject("sold-out")

// newShelves returns a type whose entity "empty" rejects every command.
func newShelves() (sharding.Entity, sharding.Method[int, int]) {
	shelves := persistence.NewType("shelf", func(taken, n int) int { return taken + n })
	return shelves, persistence.HandlePure(shelves, "take", func(r persistence.Result[int], n int) ([]int, error) {
		if r.ID == "empty" {
			return nil, errSoldOut
		}
		return []int{n}, nil
	}, func(r persistence.Result[int]) int { return r.State })
}

func TestHalfDoneCommandBlocks(t *testing.T) {
	shelves, take := newShelves()
	carts := persistence.NewType("cart", func(n, _ int) int { return n })
	fill := persistence.HandleResult(carts, "fill", func(ctx context.Context, _ persistence.Result[int], n int) ([]int, error) {
		_, first := take.Ask(ctx, sharding.RouterOf(ctx), "full", n)
		_, second := take.Ask(ctx, sharding.RouterOf(ctx), "empty", n)
		return nil, errors.Join(first, second)
	}, func(persistence.Result[int]) int { return 0 })
	typ := workflow.New("shop", func(ctx context.Context, w *workflow.Run, n int) (bool, error) {
		_, err := fill.Ask(ctx, w, "1", n)
		return errors.Is(err, errSoldOut) && sharding.MayHaveRun(err), w.Sleep(w.Always(ctx), time.Hour)
	})
	kit := workflowtest.New(t, typ, carts, shelves)
	if err := typ.Start(t.Context(), kit, "1", 3); err != nil {
		t.Fatal(err)
	}

	kit.Advance(time.Minute)
	wantBlocked(t, kit, typ, "1", "changed other entities")
	if err := typ.Cancel(t.Context(), kit, "1", ""); err != nil {
		t.Fatal(err)
	}

	kit.Advance(time.Minute)
	wantBlocked(t, kit, typ, "1", "changed other entities")
	if err := typ.Retry(t.Context(), kit, "1"); err != nil {
		t.Fatal(err)
	}
	if ok, err := runToEnd(t, kit, typ, "1", 3); !ok || err != nil {
		t.Errorf("got %v, %v, want the function to see a rejection that may have run", ok, err)
	}
	if got := shardtest.MustAsk(t.Context(), t, take, kit, "full", 0); got != 3 {
		t.Errorf("got %d items taken, want 3", got)
	}
}

func TestWrappedRejectionKeepsText(t *testing.T) {
	shelves, take := newShelves()
	typ := workflow.New("shop", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		_, err := take.Ask(ctx, w, "empty", n)
		return 0, fmt.Errorf("line %d: %w", n, err)
	})
	_, err := typ.Run(t.Context(), workflowtest.New(t, typ, shelves), "1", 4)
	if got, _ := sharding.AsRefusal(err); !errors.Is(err, errSoldOut) || got.Text != "line 4: sold-out" {
		t.Errorf("got %v, want the rejection with the function's text", err)
	}
}

type (
	statusError struct{ Status int }
	opaqueError struct{ status int }
)

func (e *statusError) Error() string { return fmt.Sprint("status ", e.Status) }
func (e opaqueError) Error() string  { return fmt.Sprint("status ", e.status) }

func TestStepErrorMatchesInEveryRun(t *testing.T) {
	errLimit, errOther, errClosed := errors.New("over the limit"), errors.New("other"), sharding.Reject("closed")
	var runs atomic.Int32
	typ := workflow.New("charge", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		_, err := workflow.Step(ctx, w, "charge", func(context.Context) (int, error) {
			return 0, workflow.Permanent(fmt.Errorf("card 7: %w", errors.Join(errLimit, syscall.ENOENT, &statusError{402}, errSoldOut, errClosed)))
		})
		runs.Add(1)
		for target, want := range map[error]bool{errLimit: true, fs.ErrNotExist: true, errSoldOut: true, errClosed: true, errOther: false, fs.ErrExist: false} {
			if errors.Is(err, target) != want {
				t.Errorf("run %d: errors.Is(err, %q) is %v, want %v", runs.Load(), target, !want, want)
			}
		}
		if status, ok := errors.AsType[*statusError](err); !ok || status.Status != 402 {
			t.Errorf("run %d: errors.As returned %v, want status 402", runs.Load(), status)
		}
		return true, w.Sleep(ctx, time.Hour)
	})
	if _, err := runToEnd(t, workflowtest.New(t, typ), typ, "1", 0); err != nil || runs.Load() < 2 {
		t.Errorf("got %v after %d runs, want success after a replay", err, runs.Load())
	}
}

// limitedStore rejects large writes, as DynamoDB does.
type limitedStore struct{ journal.Journal }

func (limitedStore) MaxAppend() int { return 390_000 }

func (s limitedStore) Append(ctx context.Context, batch []journal.Append) (results []journal.Result) {
	for i := range batch {
		result := journal.Result{Err: &journal.TooLargeError{What: "append", Size: batch[i].Size(), Limit: s.MaxAppend()}}
		if batch[i].Size() <= s.MaxAppend() {
			result = s.Journal.Append(ctx, batch[i:i+1])[0]
		}
		results = append(results, result)
	}
	return results
}

// startOnLimitedStore starts workflow "1" and lets it run for a minute. It must be called in a bubble.
func startOnLimitedStore[I, O any](t *testing.T, typ *workflow.Type[I, O], in I) sharding.Router {
	t.Helper()
	typ.Shards = 1
	node := shardtest.New(t, 1, typ.BindStore(limitedStore{memory.New()}, persistence.BindOptions{})).Nodes[0]
	if err := typ.Start(t.Context(), node, "1", in); err != nil {
		t.Fatal(err)
	}
	shardtest.Elapse(time.Minute)
	return node
}

func TestOpaqueStepErrorBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := workflow.New("charge", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
			_, err := workflow.Step(ctx, w, "charge", func(context.Context) (int, error) { return 0, workflow.Permanent(opaqueError{402}) })
			return errors.As(err, new(opaqueError)), nil
		})
		wantBlocked(t, startOnLimitedStore(t, typ, 0), typ, "1", "cannot restore the workflow_test.opaqueError")
	})
}

func TestOversizedNextRoundBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int32
		typ := workflow.New("crawl", func(ctx context.Context, w *workflow.Run, in string) (int, error) {
			return 0, errors.Join(counted(ctx, w, &steps), workflow.Again(in))
		})
		wantBlocked(t, startOnLimitedStore(t, typ, strings.Repeat("x", 200_000)), typ, "1", "does not fit into one write")
		if steps.Load() != 1 {
			t.Errorf("the step ran %d times, want once", steps.Load())
		}
	})
}

// A large step result and a large workflow result each fit into a write, but not together.
func TestLargeResultsAreWrittenSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := workflow.New("report", func(ctx context.Context, w *workflow.Run, n int) (string, error) {
			return workflow.Step(ctx, w, "render", func(context.Context) (string, error) { return strings.Repeat("x", n), nil })
		})
		if got, err := typ.Wait(t.Context(), startOnLimitedStore(t, typ, 250_000), "1"); len(got) != 250_000 || err != nil {
			t.Errorf("got %d bytes, %v, want 250000", len(got), err)
		}
	})
}

type ballot struct {
	Voter string
	veto  bool
}

func TestDamagedValuesAreRejected(t *testing.T) {
	type boxed struct{ Content any }
	votes := workflow.Signal[ballot]("vote")
	damaged := boxed{int64(1<<53 + 1)}
	var typ *workflow.Type[boxed, boxed]
	typ = workflow.New("values", func(ctx context.Context, w *workflow.Run, in boxed) (boxed, error) {
		switch in.Content {
		case "step":
			_, _ = workflow.Step(ctx, w, "count", func(context.Context) (boxed, error) { return damaged, nil })
		case "result":
			return damaged, nil
		case "again":
			return in, workflow.Again(damaged)
		case "child":
			_ = typ.Start(ctx, w, "2", damaged)
		case "signal":
			vote, err := votes.Receive(ctx, w, time.Hour)
			return boxed{vote.Voter}, err
		}
		return in, nil
	})
	for _, where := range []string{"step", "result", "again", "child"} {
		synctest.Test(t, func(t *testing.T) {
			wantBlocked(t, startOnLimitedStore(t, typ, boxed{where}), typ, "1", "Content")
		})
	}

	synctest.Test(t, func(t *testing.T) {
		node := startOnLimitedStore(t, typ, boxed{"signal"})
		for field, err := range map[string]error{
			"Content": typ.Start(t.Context(), node, "2", damaged),
			"veto":    votes.Send(t.Context(), node, typ, "1", ballot{"anna", true}),
		} {
			if sharding.CodeOf(err) != sharding.Malformed || !strings.Contains(err.Error(), field) {
				t.Errorf("got %v, want Malformed for field %s", err, field)
			}
		}

		if _, err := typ.Status(t.Context(), node, "2"); !errors.Is(err, workflow.ErrNotFound) {
			t.Errorf("got %v for the rejected workflow, want ErrNotFound", err)
		}
		if err := votes.Send(t.Context(), node, typ, "1", ballot{Voter: "ben"}); err != nil {
			t.Fatal(err)
		}
		if got, err := typ.Wait(t.Context(), node, "1"); got.Content != "ben" || err != nil {
			t.Errorf("got %v, %v, want only the intact signal", got, err)
		}
	})
}

// tagSet is encoded in the order of map iteration.
type tagSet map[string]bool

func (s tagSet) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s))) }

func (s *tagSet) UnmarshalJSON(b []byte) error {
	var tags []string
	err := json.Unmarshal(b, &tags)
	*s = tagSet{}
	for _, tag := range tags {
		(*s)[tag] = true
	}
	return err
}

func TestReplayOfRequestWithSeveralEncodings(t *testing.T) {
	posts := persistence.NewType("post", func(sum, n int) int { return sum + n })
	tag := persistence.Handle(posts, "tag", func(_ int, s tagSet) ([]int, error) { return []int{len(s)}, nil }, func(sum int) int { return sum })
	typ := workflow.New("tagging", func(ctx context.Context, w *workflow.Run, id string) (int, error) {
		n, err := tag.Ask(ctx, w, id, tagSet{"a": true, "b": true, "c": true, "d": true, "e": true})
		for i := 0; i < 20 && err == nil; i++ {
			err = w.Sleep(ctx, time.Minute) // each sleep causes a replay
		}
		return n, err
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	kit := workflowtest.New(t, typ, posts)
	if err := typ.Start(ctx, kit, "1", "a"); err != nil {
		t.Fatal(err)
	}
	kit.Advance(time.Hour)
	if s, err := typ.Status(ctx, kit, "1"); err != nil || s.Stage != workflow.Done {
		t.Errorf("got stage %q (%s), %v, want it done", s.Stage, s.Why, err)
	}
}
