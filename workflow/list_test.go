package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// seats returns an id on each node that has shards of a type.
func (w *world) seats(entityType string) []string {
	at := map[string]string{}
	for i := 0; len(at) < len(w.Nodes) && i < 10_000; i++ {
		id := fmt.Sprint("seat-", i)
		owner := string(w.Row(placement.Key{Type: entityType, Shard: sharding.ShardOf(id, shards)}).Owner)
		if at[owner] == "" {
			at[owner] = id
		}
	}
	return slices.Collect(maps.Values(at))
}

func TestWorkflowsAreListedWhereverTheyAre(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		var broken atomic.Bool
		broken.Store(true)
		release := make(chan struct{})
		f := newType("job", func(ctx context.Context, w *workflow.Run, kind string) (int, error) {
			switch kind {
			case "sleeps":
				return 0, w.Sleep(ctx, time.Hour)
			case "changed":
				w.Changed("new")
				return 0, w.Sleep(ctx, time.Hour)
			}

			return workflow.Step(ctx, w, kind, func(ctx context.Context) (int, error) {
				if kind == "fails" && broken.Load() {
					return 0, errors.New("it is broken")
				}
				if kind == "runs" {
					select {
					case <-release:
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				}
				return 0, nil
			}, workflow.Attempts(2))
		})
		w := newWorld(t, 3, nil, f)
		ctx := within(t, 20*time.Minute)
		want := map[workflow.Stage]int{workflow.Waiting: 30, workflow.Blocked: 12, workflow.Running: 2}
		for kind, n := range map[string]int{"sleeps": 20, "changed": 10, "fails": 12, "runs": 2, "ends": 5} {
			for i := range n {
				mustStart(ctx, t, f, w.client, fmt.Sprint(kind, i), kind)
			}
		}

		list := func(q workflow.Query) workflow.Page {
			t.Helper()
			return must[workflow.Page](t)(f.List(ctx, w.client, w.seats("job"), q))
		}
		waittest.Until(t, "all stages are counted", func() bool { return maps.Equal(list(workflow.Query{}).Open, want) })

		var ids []string
		for q := (workflow.Query{Limit: 4}); ; {
			page := list(q)
			for _, s := range page.Workflows {
				ids = append(ids, s.ID)
			}
			q.After = page.Next
			if q.After == "" {
				break
			}
		}

		if len(ids) != 44 || !slices.IsSorted(ids) || len(slices.Compact(ids)) != 44 {
			t.Errorf("got %d in pages, %q, want each of 44 once, in order", len(ids), ids)
		}
		if n := len(list(workflow.Query{Unchanged: "new", Stage: workflow.Waiting}).Workflows); n != 20 {
			t.Errorf("got %d that do not know the change, want 20", n)
		}
		if n := len(list(workflow.Query{BegunBefore: time.Now().Add(-time.Hour)}).Workflows); n != 0 {
			t.Errorf("got %d that began an hour ago, want none", n)
		}

		// Blocked ones are in no memory, and known all the same, also to whoever has them next.
		time.Sleep(3 * time.Minute)
		if got := list(workflow.Query{Limit: -1}).Open; !maps.Equal(got, want) {
			t.Errorf("after 3 minutes: got %v, want %v", got, want)
		}

		w.Kill(w.Nodes[2])
		w.add(f)
		w.Place()
		waittest.Until(t, "the next owner knows them", func() bool { return maps.Equal(list(workflow.Query{}).Open, want) })
		page := list(workflow.Query{Stage: workflow.Blocked})
		for _, s := range page.Workflows {
			if s.Why != `"step fails" has failed 2 times since `+s.Began.Format(time.RFC3339)+`, the last time with: it is broken` {
				t.Errorf("%s: got %q, want the reason", s.ID, s.Why)
			}
		}

		broken.Store(false)
		for _, s := range page.Workflows {
			if err := f.Retry(ctx, w.client, s.ID); err != nil {
				t.Error(err)
			}
		}

		close(release)
		waittest.Until(t, "only the sleepers are left", func() bool {
			return maps.Equal(list(workflow.Query{}).Open, map[workflow.Stage]int{workflow.Waiting: 30})
		})
	})
}

func TestRepeatedStartKeepsWorkflowFinished(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var runs atomic.Int64
		f := newType("job", func(context.Context, *workflow.Run, int) (int, error) {
			runs.Add(1)
			return 7, nil
		})
		w := newWorld(t, 1, nil, f)
		ctx := within(t, time.Hour)
		for range 2 {
			mustStart(ctx, t, f, w.client, "a", 1)
			time.Sleep(10 * time.Minute)
			if n := w.Entities("job"); n != 0 {
				t.Errorf("after 10 minutes: %d workflows are in memory, want none", n)
			}
		}

		if got, err := f.Wait(ctx, w.client, "a"); got != 7 || err != nil || runs.Load() != 1 {
			t.Errorf("got %d %v after %d runs, want 7 after one", got, err, runs.Load())
		}
		if err := f.Start(ctx, w.client, "a", 2); !errors.Is(err, workflow.ErrReused) {
			t.Errorf("with another input: got %v, want %v", err, workflow.ErrReused)
		}
	})
}

func TestRejectedStartChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newType("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 0, w.Sleep(ctx, 24*time.Hour) })
		w := newWorld(t, 1, nil, f)
		ctx := within(t, time.Hour)
		mustStart(ctx, t, f, w.client, "a", 1)
		time.Sleep(10 * time.Minute) // it is out of memory
		if err := f.Start(ctx, w.client, "a", 2); !errors.Is(err, workflow.ErrReused) {
			t.Errorf("with another input: got %v, want %v", err, workflow.ErrReused)
		}
		page := must[workflow.Page](t)(f.List(ctx, w.client, w.seats("job"), workflow.Query{}))
		if want := map[workflow.Stage]int{workflow.Waiting: 1}; !maps.Equal(page.Open, want) {
			t.Errorf("got %v, want %v", page.Open, want)
		}
	})
}

// TestListMatchesWorkflowStates compares the nodes' listings with the states that the workflows report, while workflows
// start, sleep, fail, block and finish, and their shards move.
func TestListMatchesWorkflowStates(t *testing.T) {
	slowtest.Long(t)
	seen := map[workflow.Stage]bool{}
	for seed := range uint64(2) {
		bubble(t, func(t *testing.T) { compareLists(t, seed, seen) })
	}
	for _, stage := range []workflow.Stage{workflow.Waiting, workflow.Retrying, workflow.Blocked} {
		if !seen[stage] {
			t.Errorf("no workflow was %s", stage)
		}
	}
}

func compareLists(t *testing.T, seed uint64, seen map[workflow.Stage]bool) {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 0))
	next := workflow.Signal[int]("next")
	var broken atomic.Bool
	f := newType("job", func(ctx context.Context, w *workflow.Run, kinds []string) (n int, err error) {
		for _, kind := range kinds {
			switch kind {
			case "sleep":
				err = w.Sleep(ctx, time.Hour)
			case "nap":
				err = w.Sleep(ctx, time.Second)
			case "receive":
				_, err = next.Receive(ctx, w, time.Hour)
			default:
				attempts := map[string]int{"block": 2}[kind]
				_, err = workflow.Step(ctx, w, kind, func(context.Context) (n int, err error) {
					if broken.Load() {
						err = errors.New("it is broken")
					}
					return n, err
				}, workflow.Attempts(attempts))
			}
			if err != nil {
				return 0, err
			}
		}
		return 0, nil
	})
	kinds := []string{"sleep", "nap", "receive", "try", "block"}
	w := newWorld(t, 3, nil, f)
	ctx := within(t, 1000*time.Hour)
	var ids []string
	for range 40 {
		switch action := random.IntN(9); {
		case action < 3 || ids == nil:
			for range 1 + random.IntN(8) {
				input := make([]string, random.IntN(5))
				for i := range input {
					input[i] = kinds[random.IntN(len(kinds))]
				}
				ids = append(ids, fmt.Sprint("w", len(ids)))
				mustStart(ctx, t, f, w.client, ids[len(ids)-1], input)
			}
		case action == 3:
			broken.Store(!broken.Load())
		case action == 4:
			w.Move(placement.Key{Type: "job", Shard: random.IntN(shards)}, w.Nodes[random.IntN(len(w.Nodes))])
		case action == 5:
			w.Kill(w.Nodes[len(w.Nodes)-1])
			w.add(f)
			w.Place()
		case action == 6: // this and what follows is refused if the workflow has ended
			_ = next.Send(ctx, w.client, f, ids[random.IntN(len(ids))], 1)
		case action == 7:
			_ = f.Cancel(ctx, w.client, ids[random.IntN(len(ids))], "")
		default:
			_ = f.Retry(ctx, w.client, ids[random.IntN(len(ids))])
		}

		time.Sleep(time.Duration(random.IntN(300)) * time.Second)
		for try := 0; ; try++ {
			listed, stages := w.listed(ctx, f), map[string]workflow.Stage{}
			for _, id := range ids {
				if s := must[workflow.Status](t)(f.Status(ctx, w.client, id)); s.Ended.IsZero() {
					stages[id], seen[s.Stage] = s.Stage, true
				}
			}
			if maps.Equal(listed, stages) {
				break
			}
			if try == 5 {
				t.Fatalf("seed %d: the nodes list\n%v, and the workflows say\n%v", seed, listed, stages)
			}
			time.Sleep(5 * time.Minute) // what was on its way is done, and what waits is in no memory
		}
	}
}

// listed returns the workflows on the lists of the nodes, whose pages have the workflows that the nodes count.
func (w *world) listed(ctx context.Context, f workflow.Hosted) map[string]workflow.Stage {
	w.t.Helper()
	list := func(q workflow.Query) workflow.Page {
		return must[workflow.Page](w.t)(f.List(ctx, w.client, w.seats("job"), q))
	}
	open, all := list(workflow.Query{Limit: -1}).Open, map[string]workflow.Stage{}
	for _, stage := range workflow.OpenStages() {
		n := 0
		for q := (workflow.Query{Stage: stage, Limit: 7}); ; {
			page := list(q)
			for _, s := range page.Workflows {
				all[s.ID] = s.Stage
			}
			n += len(page.Workflows)
			q.After = page.Next
			if q.After == "" {
				break
			}
		}
		if n != open[stage] {
			all[fmt.Sprintf("(%d %s, of which pages have %d)", open[stage], stage, n)] = stage
		}
	}
	return all
}
