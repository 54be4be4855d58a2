package once_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func inPlaces(t *testing.T, selected []string, test func(t *testing.T, p place)) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for _, p := range places {
		if slices.Contains(selected, p.name) {
			t.Run(p.name, func(t *testing.T) {
				sample.Select(t)
				test(t, p)
			})
		}
	}
}

// complete retries f in a place until it succeeds, and then calls check. It counts the runs in b.runs.
func (p place) complete(t *testing.T, b *bank, f function, check func(c *holdfasttest.Cluster)) {
	t.Helper()
	var finished atomic.Bool
	p.with(t, b.entities, func(ctx context.Context, x *run) error {
		b.runs.Add(1)
		err := f(ctx, x)
		finished.Store(err == nil)
		return err
	}, func(c *holdfasttest.Cluster, invoke func()) {
		for i := 0; !finished.Load(); i++ {
			if i == 200 {
				c.Fatalf("the function has not finished after %d runs", b.runs.Load())
			}
			invoke()
			time.Sleep(3 * time.Second)
		}
		check(c)
	})
}

func (b *bank) has(id string, want int) func(*holdfasttest.Cluster) {
	return func(c *holdfasttest.Cluster) {
		if got, err := b.balance.Ask(c.Context(), c, id, struct{}{}); got != want || err != nil {
			c.Errorf("account %s: got %d, %v; want %d", id, got, err, want)
		}
	}
}

// matches counts the log lines that contain a string.
type matches struct {
	text string
	n    atomic.Int32
}

func (m *matches) Write(line []byte) (int, error) {
	if strings.Contains(string(line), m.text) {
		m.n.Add(1)
	}
	return len(line), nil
}

func (p *place) logs(text string) *matches {
	m := &matches{text: text}
	p.config.Logger = slog.New(slog.NewTextHandler(m, nil))
	return m
}

func TestLiveCallsRunEachTime(t *testing.T) {
	inPlaces(t, everywhere, func(t *testing.T, p place) {
		b := newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			live := sharding.Live(ctx)
			return b.failing(2, errors.Join(
				b.collector.Start(ctx, x.r, "w", "a"), installment.Send(live, x.r, b.collector, "w", 1),
				b.pay(live, x, "a", 10), b.deposit.Tell(live, x.r, "a", 100), b.pay(sharding.Live(context.Background()), x, "a", 1000), //nolint:contextcheck // an unrelated context
				persistence.Transact(live, x.r, b.deposit.On("a", 10000, nil), b.deposit.On("b", 1, nil))))
		}, b.has("a", 33333))
	})
}

func TestStaleReplyWarnsOnce(t *testing.T) {
	plain := func(ctx context.Context) context.Context { return ctx }
	inPlaces(t, []string{"handler", "step", "reaction"}, func(t *testing.T, p place) {
		for name, tt := range map[string]struct {
			lock, unlock func(context.Context) context.Context
			second       string
			want         int32
		}{
			"plain":            {plain, plain, "a", 1},
			"only unlock live": {plain, sharding.Live, "a", 1},
			"live":             {sharding.Live, sharding.Live, "a", 0},
			"command ID":       {func(ctx context.Context) context.Context { return sharding.CommandID(ctx, "1") }, plain, "a", 0},
			"other entity":     {plain, plain, "b", 0},
		} {
			b, warnings := newBank(), p.logs("changed afterwards")
			p.complete(t, b, func(ctx context.Context, x *run) error {
				return b.failing(3, errors.Join(b.pay(tt.lock(ctx), x, "a", 1), b.pay(tt.unlock(ctx), x, tt.second, -1)))
			}, func(c *holdfasttest.Cluster) {
				if got := warnings.n.Load(); got != tt.want {
					c.Errorf("%s: got %d warnings, want %d", name, got, tt.want)
				}
			})
		}
	})
}

// The warning has the same remedy as the failure of a strict test.
func TestRemedyForStaleQuery(t *testing.T) {
	inPlaces(t, []string{"handler", "reaction"}, func(t *testing.T, p place) {
		b, warnings := newBank(), p.logs(`remedy="send the query inside sharding.Record`)
		p.complete(t, b, func(ctx context.Context, x *run) error {
			n, err := b.balance.Ask(ctx, x.r, "a", struct{}{})
			return b.failing(1, errors.Join(err, b.pay(ctx, x, "a", n+1)))
		}, func(c *holdfasttest.Cluster) {
			if got := warnings.n.Load(); got != 1 {
				c.Errorf("got %d warnings that suggest Record first, want 1", got)
			}
		})
	})
}

func TestStrictForcesOneRetry(t *testing.T) {
	inPlaces(t, everywhere, func(t *testing.T, p place) {
		b := newBank()
		p.config.StrictRetries = true
		p.complete(t, b, func(ctx context.Context, x *run) error {
			n, err := b.balance.Ask(ctx, x.r, "b", struct{}{})
			return errors.Join(err, b.pay(ctx, x, "a", n+1))
		}, b.has("a", 1))
		if b.runs.Load() != 2 {
			t.Errorf("got %d runs, want 2", b.runs.Load())
		}
	})
}

func TestPollingDurableState(t *testing.T) {
	inPlaces(t, retried, func(t *testing.T, p place) {
		for _, transacts := range []bool{false, true} {
			b, desks := newBank(), persistence.NewState[map[string]int]("desk")
			b.entities = append(b.entities, desks)
			taken := func(s map[string]int) int { return s["taken"] }
			open := persistence.Update(desks, "open", func(map[string]int, int) (map[string]int, error) { return map[string]int{"open": 1}, nil }, taken)
			claim := persistence.Update(desks, "claim", func(s map[string]int, _ int) (map[string]int, error) {
				if s["open"] > 0 {
					s["taken"]++ // in place
				}
				return s, nil
			}, taken)
			p.complete(t, b, func(ctx context.Context, x *run) (err error) {
				var n int
				if transacts {
					err = persistence.Transact(ctx, x.r, claim.On("north", 0, &n), claim.On("south", 0, nil))
				} else {
					n, err = claim.Ask(ctx, x.r, "north", 0)
				}
				if b.runs.Load() == 2 {
					_, err = open.Ask(sharding.Live(ctx), x.r, "north", 0)
				}
				if err = b.failing(3, err); err != nil {
					return err
				}
				return b.pay(ctx, x, "a", n)
			}, b.has("a", 1))
		}
	})
}

func TestStatusAroundFailure(t *testing.T) {
	inPlaces(t, retried, func(t *testing.T, p place) {
		b := newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			err := b.pay(ctx, x, "status", 1)
			if b.runs.Load() == 1 {
				b.overloaded.Store(1)
			}
			if err = errors.Join(err, b.pay(ctx, x, "a", 10)); err != nil {
				return errors.Join(err, b.pay(ctx, x, "status", 2))
			}
			return nil
		}, b.has("a", 10))
		if b.runs.Load() != 2 {
			t.Errorf("got %d runs, want 2", b.runs.Load())
		}
	})
}

func TestProgressReportsInOutage(t *testing.T) {
	inPlaces(t, []string{"step"}, func(t *testing.T, p place) {
		for _, outage := range []time.Duration{time.Second, 15 * time.Second} { // around the first report, and later
			bars := sharding.NewType[int]("progress")
			report := sharding.Handle(bars, "report", func(done *int, n int) (int, error) { *done = n; return n, nil })
			var reports atomic.Int32
			p.with(t, []sharding.Entity{bars}, func(ctx context.Context, x *run) error {
				for i := 0; i < 15 && ctx.Err() == nil; i++ {
					time.Sleep(2 * time.Second)
					reports.Add(1)
					_ = report.Tell(ctx, x.r, "bar", i)
				}
				return ctx.Err()
			}, func(c *holdfasttest.Cluster, invoke func()) {
				invoke()
				time.Sleep(outage)
				c.StoreDown(10 * time.Second)
				time.Sleep(time.Minute)
			})
			if reports.Load() != 15 {
				t.Errorf("outage after %v: got %d reports, want the 15 of one run", outage, reports.Load())
			}
		}
	})
}

// Replay ends for a job that cannot repeat its request, but not for one whose receiver is unavailable.
func TestAbortedRunsAndReplay(t *testing.T) {
	inPlaces(t, []string{"reaction"}, func(t *testing.T, p place) {
		b := newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			n, err := b.balance.Ask(ctx, x.r, "a", struct{}{})
			if n == 0 && err == nil {
				err = b.pay(ctx, x, "a", int(b.runs.Load()))
			}
			return b.failing(1, err)
		}, b.has("a", 1))

		b = newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			if n, err := b.balance.Ask(ctx, x.r, "a", struct{}{}); n != 0 || err != nil {
				return err
			}
			err := b.pay(ctx, x, "a", -10)
			if b.runs.Load() < 7 {
				b.overloaded.Store(1)
			}
			return errors.Join(err, b.pay(ctx, x, "b", 10))
		}, b.has("b", 10))
	})
}

// A job over many entities keeps all its replies, whether or not they precede its first command.
func TestLongJobKeepsReplies(t *testing.T) {
	inPlaces(t, []string{"schedule"}, func(t *testing.T, p place) {
		b, warnings := newBank(), p.logs("reached a limit")
		p.complete(t, b, func(ctx context.Context, x *run) error {
			for i := range 2300 {
				n, err := b.balance.Ask(ctx, x.r, fmt.Sprint(max(i, 2000)), struct{}{})
				if i >= 2000 && err == nil {
					err = b.pay(ctx, x, fmt.Sprint(i), n+1)
				}
				if err != nil {
					return err
				}
			}
			return b.failing(1, nil)
		}, b.has("2299", 1))
		if b.runs.Load() != 2 || warnings.n.Load() != 0 {
			t.Errorf("got %d runs and %d warnings, want 2 and none", b.runs.Load(), warnings.n.Load())
		}
	})
}

func TestLargeReplyWarns(t *testing.T) {
	inPlaces(t, []string{"reaction"}, func(t *testing.T, p place) {
		b, texts, warnings := newBank(), counter("text"), p.logs("reached a limit")
		read := persistence.Query(texts, "read", func(int, int) (string, error) { return strings.Repeat("x", 70_000), nil })
		b.entities = append(b.entities, texts)
		p.complete(t, b, func(ctx context.Context, x *run) error {
			_, err := read.Ask(ctx, x.r, "1", 0)
			return b.failing(1, errors.Join(err, b.pay(ctx, x, "a", 1)))
		}, b.has("a", 1))
		if warnings.n.Load() != 1 {
			t.Errorf("got %d warnings, want 1", warnings.n.Load())
		}
	})
}

// An equal row blocks its workflow wherever the first attempt fails, and Retry does not drop the row.
func TestEqualRowStaysBlocked(t *testing.T) {
	slowtest.Skip(t)
	b := newBank()
	payouts := workflow.New("payout", func(ctx context.Context, w *workflow.Run, failAt int) (int, error) {
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (row int, err error) {
			for row, _ = workflow.LastCheckpoint[int](ctx); row < len(w.ID()) && err == nil; row++ {
				if row == failAt && workflow.Attempt(ctx) == 1 {
					return 0, errLater
				}
				err = errors.Join(b.pay(ctx, &run{r: sharding.RouterOf(ctx)}, w.ID()[row:row+1], 1), workflow.Checkpoint(ctx, row+1))
			}
			return row, err
		})
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: append(b.entities, payouts)}, func(c *holdfasttest.Cluster) {
		for rows, failAt := range map[string]int{"aba": -1, "abca": 2, "abb": 2, "abcbd": 3} {
			err := payouts.Start(c.Context(), c, rows, failAt)
			for range 3 {
				time.Sleep(5 * time.Second)
				if s, _ := payouts.Status(c.Context(), c, rows); s.Stage != workflow.Blocked || err != nil {
					c.Fatalf("%s: got %s, %v; want a blocked workflow", rows, s.Stage, err)
				}
				err = payouts.Retry(c.Context(), c, rows)
			}
		}
	})
}

// After a crash, a Step repeats the rows since its stored checkpoint, even if its checkpoints differ in each run.
func TestRowsRepeatedAfterCrash(t *testing.T) {
	inPlaces(t, []string{"step"}, func(t *testing.T, p place) {
		b := newBank()
		p.with(t, b.entities, func(ctx context.Context, x *run) (err error) {
			n := int(b.runs.Add(1))
			last, _ := workflow.LastCheckpoint[[2]int](ctx)
			for row := last[0]; row < 9 && err == nil; row++ {
				if row%2 == 0 {
					err = b.pay(ctx, x, "a", row+1)
				}
				err = errors.Join(err, workflow.Checkpoint(ctx, [2]int{row + 1, n}))
				time.Sleep(time.Second)
			}
			return err
		}, func(c *holdfasttest.Cluster, invoke func()) {
			invoke()
			time.Sleep(5500 * time.Millisecond)
			c.Kill(0)
			c.Heal()
			time.Sleep(30 * time.Second)
			b.has("a", 1+3+5+7+9)(c)
		})
	})
}

// counting is an entity type that counts the records which stay for journal.KeepFor.
type counting struct {
	persistence.Bindable

	kept *atomic.Int32
}

func (c counting) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	return c.Bindable.BindStore(keptStore{store, c.kept}, o)
}

type keptStore struct {
	journal.Journal

	kept *atomic.Int32
}

func (s keptStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	for _, a := range batch {
		if a.Command != nil && strings.HasPrefix(a.Command.ID, journal.KeepPrefix) {
			s.kept.Add(1)
		}
	}
	return s.Journal.Append(ctx, batch)
}

// The manual states these numbers.
func TestRecordsOfFiring(t *testing.T) {
	inPlaces(t, []string{"reminder"}, func(t *testing.T, p place) {
		for live, want := range map[bool]int32{false: 4, true: 0} {
			b, kept := newBank(), new(atomic.Int32)
			p.config.Configure = func(_ int, c *holdfast.Config) {
				for _, i := range []int{0, len(c.Entities) - 1} { // the receiver and the sender
					bindable, _ := c.Entities[i].(persistence.Bindable)
					c.Entities[i] = counting{bindable, kept}
				}
			}
			p.complete(t, b, func(ctx context.Context, x *run) error {
				if live {
					ctx = sharding.Live(ctx)
				}
				return b.pay(ctx, x, "a", 1)
			}, b.has("a", 1))
			if kept.Load() != want {
				t.Errorf("live %v: got %d records, want %d", live, kept.Load(), want)
			}
		}
	})
}
