package once_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// changing are the kinds of commands. Each deposits its amount into the account "a".
var changing = map[string]struct {
	places []string
	send   func(ctx context.Context, b *bank, x *run, amount int) error
}{
	"ask": {retried, func(ctx context.Context, b *bank, x *run, amount int) error { return b.pay(ctx, x, "a", amount) }},
	"tell": {retried, func(ctx context.Context, b *bank, x *run, amount int) error {
		return b.deposit.Tell(ctx, x.r, "a", amount)
	}},
	"transaction": {retried, func(ctx context.Context, b *bank, x *run, amount int) error {
		return persistence.Transact(ctx, x.r, b.deposit.On("a", amount, nil), b.deposit.On("b", 1, nil))
	}},
	"unrelated context": {continuing, func(_ context.Context, b *bank, x *run, amount int) error {
		return b.pay(context.Background(), x, "a", amount)
	}},
	"signal": {signaling, func(ctx context.Context, b *bank, x *run, amount int) error {
		return errors.Join(b.collector.Start(ctx, x.r, "w", "a"), installment.Send(ctx, x.r, b.collector, "w", amount))
	}},
}

// A command that has changed its receiver does not run again with another request.
func TestChangedRequestDoesNotRun(t *testing.T) {
	for name, kind := range slowtest.Sorted(changing) {
		t.Run(name, func(t *testing.T) {
			inPlaces(t, kind.places, func(t *testing.T, p place) {
				b := newBank()
				p.with(t, b.entities, func(ctx context.Context, x *run) error {
					return b.failing(1, kind.send(ctx, b, x, int(b.runs.Add(1))))
				}, func(c *holdfasttest.Cluster, invoke func()) {
					invoke()
					invoke()
					time.Sleep(90 * time.Second)
					b.has("a", 1)(c)
				})
				if b.runs.Load() < 2 {
					t.Errorf("got %d runs, want a retry", b.runs.Load())
				}
			})
		})
	}
}

// blockedStep runs f as the Step of a workflow, which must get blocked. It then passes a function that retries the
// workflow to test.
func blockedStep(t *testing.T, b *bank, f function, test func(c *holdfasttest.Cluster, retry func() workflow.Status)) {
	t.Helper()
	flows := workflow.New("flow", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (bool, error) {
			b.runs.Add(1)
			return true, f(ctx, &run{r: sharding.RouterOf(ctx)})
		})
	})
	flows.Shards = shards

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: append(b.entities, flows)}, func(c *holdfasttest.Cluster) {
		settle := func(err error) workflow.Status {
			time.Sleep(30 * time.Second)
			status, failed := flows.Status(c.Context(), c, "7")
			if err := errors.Join(err, failed); err != nil {
				c.Fatal(err)
			}
			return status
		}

		if got := settle(flows.Start(c.Context(), c, "7", 0)); got.Stage != workflow.Blocked || !strings.Contains(got.Why, "sharding.Record") {
			c.Fatalf("got %+v, want a blocked workflow with the remedies", got)
		}
		test(c, func() workflow.Status { return settle(flows.Retry(c.Context(), c, "7")) })
	})
}

// Only an operator's retry continues the Step, and its command then gets the earlier reply in every attempt.
func TestRetryAcceptsChangedRequest(t *testing.T) {
	slowtest.Skip(t)
	for name, kind := range slowtest.Sorted(changing) {
		t.Run(name, func(t *testing.T) {
			b := newBank()
			blockedStep(t, b, func(ctx context.Context, x *run) error {
				return b.failing(5, kind.send(ctx, b, x, int(b.runs.Load())))
			}, func(c *holdfasttest.Cluster, retry func() workflow.Status) {
				c.Replace(0)
				time.Sleep(time.Minute)
				if b.runs.Load() > 3 {
					c.Errorf("got %d runs after a deployment, want a workflow that stays blocked", b.runs.Load())
				}
				if got := retry(); got.Stage != workflow.Done {
					c.Errorf("got %+v, want a finished workflow", got)
				}
				b.has("a", 1)(c)
			})
		})
	}
}

// If the requests have only changed their order, a retry must not drop one of them.
func TestRetryKeepsReorderedCommands(t *testing.T) {
	slowtest.Skip(t)
	b := newBank()
	blockedStep(t, b, func(ctx context.Context, x *run) error {
		switch b.runs.Load() {
		case 1:
			return errors.Join(b.pay(ctx, x, "a", 1), errLater)
		case 2, 3:
			return errors.Join(b.pay(ctx, x, "a", 2), b.pay(ctx, x, "a", 1))
		}
		return errors.Join(b.pay(ctx, x, "a", 1), b.pay(ctx, x, "a", 2))
	}, func(c *holdfasttest.Cluster, retry func() workflow.Status) {
		if first, second := retry(), retry(); first.Stage != workflow.Blocked || second.Stage != workflow.Done {
			c.Errorf("got the stages %s and %s, want blocked and done", first.Stage, second.Stage)
		}
		b.has("a", 3)(c)
	})
}

// Command IDs that are deployed for a blocked workflow let the further command run, and repeat none of the others.
func TestCommandIDFreesBlockedStep(t *testing.T) {
	slowtest.Skip(t)
	b := newBank()
	blockedStep(t, b, func(ctx context.Context, x *run) (err error) {
		for i, amount := range []int{1, 10, 10, 100} {
			switch runs := b.runs.Load(); {
			case runs == 1 && i == 0:
				err = errLater
			case runs <= 2:
				err = errors.Join(err, b.pay(ctx, x, "a", amount))
			default:
				err = errors.Join(err, b.pay(sharding.CommandID(ctx, fmt.Sprint("item-", i)), x, "a", amount))
			}
		}
		return b.failing(3, err)
	}, func(c *holdfasttest.Cluster, retry func() workflow.Status) {
		if got := retry(); got.Stage != workflow.Done {
			c.Errorf("got %+v, want a finished workflow", got)
		}
		b.has("a", 121)(c)
	})
}

// The first command is still running when its sender has stopped waiting and runs again.
func TestChangedRequestAfterTimeout(t *testing.T) {
	slowtest.Skip(t)
	b, meters := newBank(), counter("meter")
	b.entities = append(b.entities, meters)
	count := persistence.Query(meters, "count", func(n, _ int) (int, error) { return n, nil })
	add := persistence.Handle(meters, "add", func(_, _ int) ([]int, error) {
		time.Sleep(3 * time.Second)
		return []int{1}, nil
	}, same)

	blockedStep(t, b, func(ctx context.Context, x *run) error {
		if b.runs.Load() == 1 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithCancel(ctx)
			time.AfterFunc(100*time.Millisecond, cancel)
		}
		_, err := add.Ask(ctx, x.r, "m", int(b.runs.Load()))
		return err
	}, func(c *holdfasttest.Cluster, _ func() workflow.Status) {
		if got, err := count.Ask(c.Context(), c, "m", 0); got != 1 || err != nil {
			c.Errorf("got %d, %v; want 1", got, err)
		}
	})
}

// A Step that resumes from a checkpoint receives neither the replies nor the places of the commands that preceded it.
func TestResumedStepWithQueries(t *testing.T) {
	inPlaces(t, []string{"step"}, func(t *testing.T, p place) {
		b := newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			for row, _ := workflow.LastCheckpoint[int](ctx); row < 4; row++ {
				sum, err := b.balance.Ask(ctx, x.r, "a", struct{}{})
				if err = errors.Join(err, b.pay(ctx, x, "a", sum+1)); err != nil {
					return err
				}
				if row == int(b.runs.Load()) {
					return errLater
				}
				if err := workflow.Checkpoint(ctx, row+1); err != nil {
					return err
				}
			}
			return nil
		}, b.has("a", 1+2+4+8))
	})
}

// A handler that stores no event eventually gets current replies, although it never fails.
func TestPolledHandlerWithQuery(t *testing.T) {
	inPlaces(t, retried, func(t *testing.T, p place) {
		b, isOpen := newBank(), false
		look := b.withHandler(func(ctx context.Context, x *run) error {
			n, err := b.balance.Ask(ctx, x.r, "gate", struct{}{})
			isOpen = n > 0
			return errors.Join(err, b.pay(ctx, x, "a", 1))
		})
		p.complete(t, b, func(ctx context.Context, x *run) error {
			_, err := look.Ask(ctx, x.r, "1", 0)
			if err == nil && !isOpen {
				err = errors.Join(errLater, b.pay(ctx, x, "gate", 1))
			}
			return err
		}, b.has("a", 1))
	})
}

// A crash does not let a run store anything, so the intent of its first command must have been stored before.
func TestChangedRequestAfterCrash(t *testing.T) {
	inPlaces(t, retried, func(t *testing.T, p place) {
		b := newBank()
		var cluster *holdfasttest.Cluster
		p.with(t, b.entities, func(ctx context.Context, x *run) error {
			n := int(b.runs.Add(1))
			err := b.pay(ctx, x, "a", n)
			if n == 1 {
				cluster.Kill(0)
			}
			return err
		}, func(c *holdfasttest.Cluster, invoke func()) {
			cluster = c
			invoke()
			time.Sleep(2 * time.Minute)
			b.has("a", 1)(c)
		})
		if b.runs.Load() < 2 {
			t.Errorf("got %d runs, want a retry", b.runs.Load())
		}
	})
}

// Replies are replayed if they have led to a change, but not if they have led only to rejections.
func TestQueryAfterRejection(t *testing.T) {
	for name, tt := range map[string]struct {
		pays bool
		want []int
	}{
		"only rejections": {false, []int{0, 1, 2}},
		"after a change":  {true, []int{0, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			inPlaces(t, retried, func(t *testing.T, p place) {
				b := newBank()
				var seen []int
				p.complete(t, b, func(ctx context.Context, x *run) error {
					version, err := b.balance.Ask(ctx, x.r, "version", struct{}{})
					seen = append(seen, version)
					if len(seen) == len(tt.want) {
						return err
					}
					if tt.pays {
						err = errors.Join(err, b.pay(ctx, x, "a", 1))
					}
					if _, err := b.take.Ask(ctx, x.r, "empty", version); !errors.Is(err, errClosed) {
						t.Errorf("got %v, want a rejection", err)
					}
					return errors.Join(err, errLater, b.pay(sharding.Live(ctx), x, "version", 1))
				}, func(c *holdfasttest.Cluster) {
					if !slices.Equal(seen, tt.want) {
						c.Errorf("got the replies %v, want %v", seen, tt.want)
					}
				})
			})
		})
	}
}
