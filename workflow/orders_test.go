package workflow_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// vaults are entities that take no command while they are down.
func vaults(down *atomic.Bool) (*persistence.Type[account, posted], sharding.Method[posted, int]) {
	t := persistence.NewType("vault", account.apply)
	t.Shards = shards
	return t, persistence.Handle(t, "store", func(_ account, p posted) ([]posted, error) {
		if down.Load() {
			return nil, errors.New("the vault is closed")
		}
		return []posted{p}, nil
	}, account.balance)
}

func TestCancelPreventsPendingCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var down atomic.Bool
		down.Store(true)
		vault, store := vaults(&down)
		f := newType("saver", func(ctx context.Context, w *workflow.Run, t transfer) (int, error) {
			if _, err := withdraw.Ask(ctx, w, t.From, posted{t.Amount, w.ID()}); err != nil {
				return 0, err
			}
			kept, err := store.Ask(ctx, w, t.To, posted{t.Amount, w.ID()})
			if err != nil {
				_, undo := refund.Ask(w.Always(ctx), w, t.From, posted{t.Amount, w.ID()})
				return 0, errors.Join(err, undo)
			}
			return kept, nil
		})
		w := newWorld(t, 2, nil, accounts, vault, f)
		fund(t, w.client, "alice")
		mustStart(within(t, time.Minute), t, f, w.client, "x", transfer{"alice", "v", 100})
		awaitStage(t, f, w.client, "x", workflow.Retrying)
		began := time.Now()
		if err := f.Cancel(within(t, time.Minute), w.client, "x", "too late"); err != nil {
			t.Fatal(err)
		}
		if _, err := f.Wait(within(t, time.Minute), w.client, "x"); !errors.Is(err, workflow.ErrCancelled) || time.Since(began) > time.Second {
			t.Errorf("got %v after %v, want ErrCancelled at once", err, time.Since(began))
		}

		wantBalance(t, w.client, "alice", 1000)
		down.Store(false)
		if got := must[int](t)(store.Ask(within(t, time.Minute), w.client, "v", posted{1, "look"})); got != 1 {
			t.Errorf("the vault has %d, want only what came later", got-1)
		}
	})
}

func TestResumeOrTerminateBlockedWorkflow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var down atomic.Bool
		var failed, blocked atomic.Int64
		down.Store(true)
		vault, store := vaults(&down)
		f := newType("saver", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
			return store.Ask(ctx, w, w.ID(), posted{n, w.ID()})
		})
		f.Attempts, f.Backoff = 3, time.Second
		f.Events = workflow.Events{
			Failed: func(_, step string, err error) { failed.Add(1) },
			Blocked: func(id, step, _ string) {
				blocked.Add(1)
				if step != "vault.store "+id {
					t.Errorf("blocked at %q, want the call of the vault", step)
				}
			},
		}
		w := newWorld(t, 2, nil, vault, f)
		ctx := within(t, time.Hour)
		if err := f.Terminate(ctx, w.client, "a", ""); !errors.Is(err, workflow.ErrNotFound) {
			t.Errorf("terminate nothing: got %v, want ErrNotFound", err)
		}

		for _, id := range []string{"a", "b"} {
			mustStart(ctx, t, f, w.client, id, 7)
			s := awaitStage(t, f, w.client, id, workflow.Blocked)
			if step := s.Steps[0]; step.Attempts != 3 || step.Error == "" || !step.Ended.IsZero() {
				t.Errorf("got step %+v, want 3 attempts that failed", step)
			}
		}

		if failed.Load() != 6 || blocked.Load() != 2 {
			t.Errorf("got %d events of attempts and %d of blocked workflows, want 6 and 2", failed.Load(), blocked.Load())
		}
		if err := f.Terminate(ctx, w.client, "b", "paid by hand"); err != nil {
			t.Fatal(err)
		}
		if _, err := f.Wait(ctx, w.client, "b"); !errors.Is(err, workflow.ErrTerminated) {
			t.Errorf("terminated: got %v, want ErrTerminated", err)
		}
		if s := awaitStage(t, f, w.client, "b", workflow.Failed); s.Note != "paid by hand" || s.Code != "workflow-terminated" {
			t.Errorf("terminated: got %+v, want the operator's note", s)
		}

		down.Store(false)
		if err := f.Resume(ctx, w.client, "a", "the vault is open"); err != nil {
			t.Fatal(err)
		}
		if got, err := f.Wait(ctx, w.client, "a"); got != 7 || err != nil {
			t.Errorf("resumed: got %d, %v, want 7", got, err)
		}

		s := awaitStage(t, f, w.client, "a", workflow.Done)
		if s.Note != "the vault is open" || s.Retried.IsZero() || s.Steps[0].Result != "7" {
			t.Errorf("resumed: got %+v, want the note, its time and the step's result", s)
		}
		if err := f.Terminate(ctx, w.client, "a", ""); !errors.Is(err, workflow.ErrOver) {
			t.Errorf("terminate what is done: got %v, want ErrOver", err)
		}
	})
}

func TestTerminateStopsRunningFunction(t *testing.T) {
	bubble(t, func(t *testing.T) {
		began, ended := make(chan struct{}), make(chan struct{})
		f := newType("endless", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
			return workflow.Step(ctx, w, "wait", func(ctx context.Context) (int, error) {
				close(began)
				<-ctx.Done()
				close(ended)
				return 0, ctx.Err()
			})
		})
		w := newWorld(t, 1, nil, f)
		ctx := within(t, time.Minute)
		mustStart(ctx, t, f, w.client, "x", 1)
		<-began
		if err := f.Terminate(ctx, w.client, "x", ""); err != nil {
			t.Fatal(err)
		}

		<-ended
		if _, err := f.Wait(ctx, w.client, "x"); !errors.Is(err, workflow.ErrTerminated) {
			t.Errorf("got %v, want ErrTerminated", err)
		}
	})
}

func TestCallKeepsContextCommandID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newType("payer", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
			return withdraw.Ask(sharding.CommandID(ctx, "order-7"), w, "alice", posted{n, "order-7"})
		})
		w := newWorld(t, 1, nil, accounts, f)
		fund(t, w.client, "alice")
		ctx := within(t, time.Minute)
		for _, id := range []string{"x", "y"} {
			if got, err := f.Run(ctx, w.client, id, 100); got != 900 || err != nil {
				t.Errorf("workflow %s: got %d, %v, want 900", id, got, err)
			}
		}
		if got, err := withdraw.Ask(sharding.CommandID(ctx, "order-7"), w.client, "alice", posted{100, "order-7"}); got != 900 || err != nil {
			t.Errorf("outside: got %d, %v, want the recorded 900", got, err)
		}
		wantBalance(t, w.client, "alice", 900)
	})
}
