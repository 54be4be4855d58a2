package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestWorkflowsSurviveClusterFaults is whole nodes with crashes, partitions,
// pauses, restarts, and a store that is away or silent about what became of a write.
func TestWorkflowsSurviveClusterFaults(t *testing.T) {
	slowtest.Skip(t)
	const people, n = 6, 60
	who := func(i int) string { return fmt.Sprint("a", i%people) }
	careful := workflow.New("careful", func(ctx context.Context, w *workflow.Run, q transfer) (int, error) {
		if _, err := withdraw.Ask(ctx, w, q.From, posted{q.Amount, w.ID()}); err != nil {
			return 0, err
		}
		word, err := approve.Receive(ctx, w, time.Minute)
		if err == nil {
			_, err = deposit.Ask(ctx, w, q.To, posted{q.Amount, w.ID()})
		}
		if err != nil {
			_, undo := refund.Ask(w.Always(ctx), w, q.From, posted{q.Amount, w.ID() + "-undo"})
			return 0, errors.Join(err, undo)
		}
		return word, nil
	})
	accounts := *accounts // with the shards of this test
	accounts.Shards = 0
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 3), Entities: []sharding.Entity{&accounts, careful}}, func(c *holdfasttest.Cluster) {
		insist := func(ctx context.Context, what string, f func(ctx context.Context) error) {
			for ctx.Err() == nil {
				try, cancel := context.WithTimeout(ctx, 20*time.Second)
				err := f(try)
				cancel()
				if _, refused := sharding.AsRefusal(err); err == nil || refused {
					return
				}
				pause(ctx, 100*time.Millisecond)
			}
			c.Errorf("%s: the run ended before", what)
		}
		for i := range people {
			if _, err := deposit.Ask(sharding.CommandID(c.Context(), "fund"), c, who(i), posted{1000, "fund"}); err != nil {
				c.Fatal(err)
			}
		}

		outcomes := make(chan error, n)
		for i := range n {
			c.Go(func(ctx context.Context) {
				pause(ctx, time.Duration(i)*500*time.Millisecond)
				id := fmt.Sprint("t", i)
				insist(ctx, "start "+id, func(ctx context.Context) error {
					return careful.Start(ctx, c, id, transfer{who(i), who(i + 1), 10 + i%4})
				})
				once := sharding.CommandID(ctx, "approve")
				switch i % 3 {
				case 0, 1:
					insist(once, "approve "+id, func(ctx context.Context) error { return approve.Send(ctx, c, careful, id, i) })
				case 2:
					insist(ctx, "cancel "+id, func(ctx context.Context) error { return careful.Cancel(ctx, c, id, "") })
				}

				insist(ctx, "wait for "+id, func(ctx context.Context) error {
					got, err := careful.Wait(ctx, c, id)
					_, refused := sharding.AsRefusal(err)
					if err == nil && got != i {
						c.Errorf("%s: got %d, want %d", id, got, i)
					}
					if err == nil || refused {
						outcomes <- err
					}
					return err
				})
			})
		}

		c.Hurt(40 * time.Second)
		c.Heal()
		done, undone := 0, 0
		for range n {
			select {
			case err := <-outcomes:
				switch {
				case err == nil:
					done++
				case errors.Is(err, errClosed), errors.Is(err, workflow.ErrCancelled):
					undone++
				default:
					c.Errorf("got %v, want a result, a refused deposit or a cancelled one", err)
				}
			case <-time.After(5 * time.Minute):
				c.Fatalf("got the end of %d workflows, want %d", done+undone, n)
			}
		}

		total := 0
		for i := range people {
			a, err := read.Ask(c.Context(), c, who(i), struct{}{})
			if err != nil {
				c.Fatal(err)
			}
			total += a.Balance
			for ref, k := range a.Moved {
				if k != 1 {
					c.Errorf("%s moved the money of %s %d times", ref, who(i), k)
				}
			}
		}

		if total != 1000*people || done == 0 || undone == 0 {
			c.Errorf("got %d in all, %d done and %d undone, want %d", total, done, undone, 1000*people)
		}
	})
}

// TestWorkflowsResumeAfterHostLoss: a host that stands still says as little as one
// that is gone. The times are virtual.
func TestWorkflowsResumeAfterHostLoss(t *testing.T) {
	slowtest.Long(t)
	const n, within = 12, 4500 * time.Millisecond
	type progress struct {
		step    int
		at      time.Time
		longest time.Duration // between two steps
	}
	var mu sync.Mutex
	all := map[string]progress{}
	beats := newType("beats", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		for i := 1; ; i++ {
			if _, err := workflow.Step(ctx, w, "beat", func(context.Context) (int, error) { return 1, nil }); err != nil {
				return 0, err
			}
			mu.Lock()
			if p, now := all[w.ID()], time.Now(); i > p.step { // else it is replayed
				if p.step > 0 {
					p.longest = max(p.longest, now.Sub(p.at))
				}
				p.step, p.at = i, now
				all[w.ID()] = p
			}
			mu.Unlock()
			if err := w.Sleep(ctx, 250*time.Millisecond); err != nil {
				return 0, err
			}
		}
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{beats}}, func(c *holdfasttest.Cluster) {
		mu.Lock()
		clear(all)
		mu.Unlock()
		for i := range n {
			if err := beats.Start(c.Context(), c, fmt.Sprint("w", i), i); err != nil {
				c.Fatal(err)
			}
		}

		pause(c.Context(), time.Second)
		c.Pause(1, 7*time.Second)
		pause(c.Context(), 6*time.Second)
		mu.Lock()
		defer mu.Unlock()

		moved := 0
		var longest time.Duration
		for id, p := range all {
			gap := max(p.longest, time.Since(p.at))
			longest = max(longest, gap)
			if gap > within {
				c.Errorf("%s had no step for %v, want at most %v", id, gap, within)
			}
			if gap > time.Second {
				moved++
			}
		}

		c.Logf("%d workflows of %d had to move, the longest had no step for %v", moved, n, longest)
		if moved == 0 || len(all) != n {
			c.Errorf("got %d workflows, of which %d had to move: want %d, and some that had to", len(all), moved, n)
		}
	})
}
