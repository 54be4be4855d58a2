package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestTypeWithLossyValuesIsRejected(t *testing.T) {
	type secret struct{ amount int } //nolint:unused // that is what is wrong with it
	for what, typ := range map[string]persistence.Bindable{
		"input":  workflow.New("a", func(context.Context, *workflow.Run, secret) (int, error) { return 0, nil }),
		"result": workflow.New("b", func(context.Context, *workflow.Run, int) (secret, error) { return secret{}, nil }),
		"no fun": workflow.New[int, int]("c", nil),
	} {
		d := typ.BindStore(memory.New(), persistence.BindOptions{}).Definition()
		if d.Err == nil || !strings.Contains(d.Err.Error(), what) {
			t.Errorf("%s: got %v, want an error that names it", what, d.Err)
		}
	}
}

// TestBadStepsBlockTheirWorkflowOnly: each mistake is reported, and other workflows continue.
func TestBadStepsBlockTheirWorkflowOnly(t *testing.T) {
	slowtest.Skip(t)
	type secret struct{ amount int }
	nothing := func(context.Context) (int, error) { return 1, nil }
	mistakes := map[string]func(ctx context.Context, w *workflow.Run) (int, error){
		"unexported field": func(ctx context.Context, w *workflow.Run) (int, error) {
			v, err := workflow.Step(ctx, w, "s", func(context.Context) (secret, error) { return secret{1}, nil })
			return v.amount, err
		},
		"inside of Step": func(ctx context.Context, w *workflow.Run) (int, error) {
			return workflow.Step(ctx, w, "s", func(ctx context.Context) (int, error) { return deposit.Ask(ctx, w, "a", posted{1, "x"}) })
		},
		"second goroutine": func(ctx context.Context, w *workflow.Run) (int, error) {
			go func() { _ = w.Sleep(ctx, time.Second) }()
			time.Sleep(time.Millisecond)
			return workflow.Step(ctx, w, "s", nothing)
		},
		"10000 steps": func(ctx context.Context, w *workflow.Run) (int, error) {
			for {
				_, _ = workflow.Step(ctx, w, "s", nothing) // it swallows errors, too
			}
		},
		"must return then": func(ctx context.Context, w *workflow.Run) (int, error) {
			return workflow.Step(ctx, w, "s", func(context.Context) (int, error) {
				time.Sleep(time.Hour) // it ignores its ctx
				return 1, nil
			}, workflow.Timeout(time.Second))
		},
		"can never run": func(ctx context.Context, w *workflow.Run) (int, error) {
			return deposit.Ask(ctx, w, strings.Repeat("x", 600), posted{1, "x"})
		},
		"another type": func(context.Context, *workflow.Run) (int, error) { return 0, workflow.Again(5) },
	}
	bubble(t, func(t *testing.T) {
		f := newType("mistake", func(ctx context.Context, w *workflow.Run, what string) (int, error) {
			if mistake := mistakes[what]; mistake != nil {
				return mistake(ctx, w)
			}
			return workflow.Step(ctx, w, "s", nothing)
		})
		f.AtOnce = 3
		w := newWorld(t, 1, disk{memory.New()}, accounts, f)
		ctx := within(t, time.Hour)
		for what := range mistakes {
			mustStart(ctx, t, f, w.client, what, what)
		}
		if got, err := f.Run(ctx, w.client, "good", "none"); got != 1 || err != nil {
			t.Errorf("beside them: got %d, %v, want 1", got, err)
		}

		time.Sleep(5 * time.Minute)
		for what := range mistakes {
			if s, err := f.Status(ctx, w.client, what); err != nil || s.Stage != workflow.Blocked || !strings.Contains(s.Why, what) {
				t.Errorf("%s: got %s (%s), %v, want blocked with a text that says so", what, s.Stage, s.Why, err)
			}
		}
		time.Sleep(time.Hour) // until the Step that ignores its context has returned
	})
}

func TestBadRequestsAreRefused(t *testing.T) {
	slowtest.Skip(t)
	bubble(t, func(t *testing.T) {
		large := strings.Repeat("x", 10<<20)
		f := newType("taker", func(ctx context.Context, w *workflow.Run, what string) (string, error) {
			if what == "wait" {
				_, err := approve.Receive(ctx, w, time.Hour)
				return "", err
			}
			return workflow.Step(ctx, w, "download", func(context.Context) (string, error) { return large, nil })
		})
		waits := persistence.NewType("waiter", func(n, _ int) int { return n })
		waits.Shards = shards
		ask := persistence.HandleResult(waits, "ask", func(ctx context.Context, _ persistence.Result[int], _ int) ([]int, error) {
			_, err := f.Run(ctx, sharding.RouterOf(ctx), "inner", "wait")
			return nil, err
		}, func(persistence.Result[int]) int { return 0 })
		w := newWorld(t, 1, disk{memory.New()}, waits, f)
		ctx := within(t, 10*time.Minute)
		if err := f.Start(ctx, w.client, "x", large); !errors.Is(err, workflow.ErrTooLarge) {
			t.Errorf("an input of 10 MB: got %v, want ErrTooLarge", err)
		}
		if err := f.Start(ctx, w.client, strings.Repeat("x", 600), ""); sharding.CodeOf(err) != sharding.Malformed {
			t.Errorf("an id of 600 bytes: got %v, want malformed", err)
		}
		if _, err := f.Run(ctx, w.client, "y", ""); !errors.Is(err, workflow.ErrFailed) && !errors.Is(err, workflow.ErrTooLarge) {
			t.Errorf("a result of 10 MB: got %v, want a failure", err)
		}
		if _, err := ask.Ask(ctx, w.client, "a", 1); err == nil || !strings.Contains(err.Error(), "begin it with Start") {
			t.Errorf("an entity that waits: got %v, want a refusal that says what to do", err)
		}

		mustStart(ctx, t, f, w.client, "z", "wait")
		other := workflow.Signal[int]("nobody waits for this")
		for i := range workflow.MaxSignals + 1 {
			err := other.Send(ctx, w.client, f, "z", i)
			if want := i == workflow.MaxSignals; errors.Is(err, workflow.ErrSignals) != want || (err != nil && !want) {
				t.Fatalf("signal %d: got %v, want ErrSignals: %v", i, err, want)
			}
		}

		if err := approve.Send(ctx, w.client, f, "z", 1); !errors.Is(err, workflow.ErrSignals) {
			t.Errorf("got %v, want ErrSignals", err)
		}
	})
}

// A shard has room for 10,000 unfinished workflows.
func TestStartFloodIsLimitedAndIsolated(t *testing.T) {
	slowtest.Long(t)
	bubble(t, func(t *testing.T) {
		const starts, room = 12_000, 10_000
		f := newType("sleeper", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 1, w.Sleep(ctx, 24*time.Hour) })
		f.Shards = 1
		other := newType("transfer", move)
		w := newWorld(t, 1, disk{memory.New()}, accounts, f, other)
		fund(t, w.client, "alice")
		ctx := within(t, time.Hour)
		var begun, refused atomic.Int64
		var wg sync.WaitGroup
		for i := range starts {
			wg.Go(func() {
				switch err := f.Start(ctx, w.client, fmt.Sprint(i), 1); {
				case err == nil:
					begun.Add(1)
				case sharding.CodeOf(err) == sharding.Overloaded:
					refused.Add(1)
				default:
					t.Errorf("start %d: got %v, want nil or %s", i, err, sharding.Overloaded)
				}
			})
			if i%(starts/10) == 0 {
				began := time.Now()
				if _, err := other.Run(ctx, w.client, fmt.Sprint(i), transfer{"alice", "bob", 1}); err != nil || time.Since(began) > time.Second {
					t.Errorf("another workflow: got %v after %v", err, time.Since(began))
				}
			}
		}

		wg.Wait()
		if begun.Load() != room || refused.Load() != starts-room {
			t.Errorf("%d were begun and %d refused, want %d and %d", begun.Load(), refused.Load(), room, starts-room)
		}
	})
}
