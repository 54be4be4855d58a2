package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

var errSick = sharding.Reject("sick")

// TestParentGetsDeletedChildResult whatever it does until it asks.
func TestParentGetsDeletedChildResult(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		nap := newType("nap", func(ctx context.Context, w *workflow.Run, hours int) (int, error) {
			if hours < 0 {
				return 0, errSick
			}
			return hours, w.Sleep(ctx, time.Duration(hours)*time.Hour)
		})
		nap.KeepEnded = 2 * time.Hour // what is older is deleted once a day
		parent := newType("parent", func(ctx context.Context, w *workflow.Run, how string) ([]int, error) {
			hours := []int{0, 5, -1}
			for _, d := range hours {
				if err := nap.Start(ctx, w, fmt.Sprint(w.ID(), d), d); err != nil {
					return nil, err
				}
			}

			switch how {
			case "sleeps":
				if err := w.Sleep(ctx, 30*time.Hour); err != nil {
					return nil, err
				}
			case "sleeps often":
				for range 30 {
					if err := w.Sleep(ctx, time.Hour); err != nil {
						return nil, err
					}
				}
			case "waits for another":
				if err := nap.Start(ctx, w, w.ID()+"long", 30); err != nil {
					return nil, err
				}
				if _, err := nap.Wait(ctx, w, w.ID()+"long"); err != nil {
					return nil, err
				}
			}

			var got []int
			for _, d := range hours {
				n, err := nap.Wait(ctx, w, fmt.Sprint(w.ID(), d))
				if errors.Is(err, errSick) {
					n = d
				} else if err != nil {
					return got, err
				}
				got = append(got, n)
			}
			return got, nil
		})
		w := newWorld(t, 2, nil, nap, parent)
		ways := []string{"sleeps", "sleeps often", "waits for another"}
		for _, how := range ways {
			mustStart(within(t, time.Minute), t, parent, w.client, how, how)
		}

		time.Sleep(26 * time.Hour)
		for _, how := range ways {
			if s, err := nap.Status(within(t, time.Minute), w.client, how+"0"); !errors.Is(err, workflow.ErrNotFound) {
				t.Errorf("%s: got %+v, %v, want the child to be deleted", how, s, err)
			}
		}

		time.Sleep(6 * time.Hour)
		for _, how := range ways {
			got, err := parent.Wait(within(t, time.Minute), w.client, how)
			if err != nil || !slices.Equal(got, []int{0, 5, -1}) {
				t.Errorf("a parent that %s: got %v, %v, want the results of all children", how, got, err)
			}
			s, err := parent.Status(within(t, time.Minute), w.client, how)
			if err != nil || len(s.Changes) > 0 {
				t.Errorf("%s: got %v, %v, want no changes", how, s.Changes, err)
			}
			history := must[[]byte](t)(parent.Export(within(t, time.Minute), w.client, how))
			if err := parent.Replay(history); err != nil {
				t.Errorf("%s: got %v, want its history to fit", how, err)
			}
		}
	})
}

func TestTerminateLeavesChildRunning(t *testing.T) {
	naps := workflow.New("nap", func(ctx context.Context, w *workflow.Run, _ struct{}) (int, error) {
		return 1, w.Sleep(ctx, time.Minute)
	})
	parents := workflow.New("parent", func(ctx context.Context, w *workflow.Run, _ struct{}) (int, error) {
		return naps.Run(ctx, w, "child", struct{}{})
	})

	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{naps, parents}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		if err := parents.Start(c.Context(), c, "1", struct{}{}); err != nil {
			c.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := parents.Terminate(c.Context(), c, "1", "test"); err != nil {
			c.Fatal(err)
		}

		time.Sleep(time.Minute)
		if got, err := naps.Wait(c.Context(), c, "child"); got != 1 || err != nil {
			c.Errorf("got %d, %v from the child, want 1", got, err)
		}
	})
}

// After a crash, a parent must not mistake its own cancellation of a child for that child's result.
func TestCrashAfterCancelingChild(t *testing.T) {
	child := workflow.New("child", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 0, w.Sleep(ctx, time.Hour) })
	parent := workflow.New("parent", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		racing, cancel := context.WithCancel(ctx)
		defer cancel()
		work := workflow.Go(racing, w, "work", func(ctx context.Context, w *workflow.Run) (int, error) { return child.Run(ctx, w, "1", 0) })
		timer := workflow.Go(ctx, w, "timer", func(ctx context.Context, w *workflow.Run) (int, error) { return 0, w.Sleep(ctx, time.Minute) })
		first, _, _ := workflow.First(w, work, timer)
		cancel()
		_, err := work.Get(ctx)
		return first == 1 && errors.Is(err, context.Canceled), nil
	})
	workflowtest.New(t, parent, child).CrashEverywhere(func(k *workflowtest.Kit) {
		if ok, err := parent.Run(within(k, 2*time.Hour), k, "1", 0); !ok || err != nil {
			k.Errorf("got %v, %v, want the timer to finish first, and the child's context to be canceled", ok, err)
		}
	})
}
