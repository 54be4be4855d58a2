package once_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Results outlast the end of replay, and errors are not kept.
func TestConcurrentRecords(t *testing.T) {
	inPlaces(t, everywhere, func(t *testing.T, p place) {
		b := newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			var wg sync.WaitGroup
			var sum atomic.Int32
			errs := make([]error, 5)
			for i := range errs {
				wg.Go(func() {
					var n int32
					n, errs[i] = sharding.Record(ctx, fmt.Sprint(i), func(context.Context) (int32, error) { return b.runs.Load(), b.failing(1, nil) })
					sum.Add(n)
				})
			}
			wg.Wait()
			if err := b.failing(6, errors.Join(errs...)); err != nil {
				return err
			}
			return b.pay(ctx, x, "a", int(sum.Load()))
		}, b.has("a", 5*2))
	})
}

// An aborted job keeps the result of an external call that was in progress, but not a result that hides the abort.
func TestRecordInAbortedRun(t *testing.T) {
	inPlaces(t, []string{"reaction"}, func(t *testing.T, p place) {
		b := newBank()
		b.overloaded.Store(1)
		p.complete(t, b, func(ctx context.Context, x *run) error {
			var wg sync.WaitGroup
			var label int32
			wg.Go(func() {
				label, _ = sharding.Record(ctx, "label", func(context.Context) (int32, error) { time.Sleep(2 * time.Second); return b.runs.Load(), nil })
			})
			time.Sleep(time.Second)
			_, err := sharding.Record(ctx, "pay", func(ctx context.Context) (bool, error) { return b.pay(ctx, x, "a", 10) == nil, nil })
			wg.Wait()
			return errors.Join(err, b.pay(ctx, x, "a", int(label)))
		}, b.has("a", 10+1))
	})
}

// A mistake fails every run, but does not repeat the function.
func TestRecordMistakes(t *testing.T) {
	inPlaces(t, []string{"handler", "step"}, func(t *testing.T, p place) {
		b := newBank()
		var calls atomic.Int32
		p.complete(t, b, func(ctx context.Context, _ *run) error {
			record := func(name string, v any) error {
				_, err := sharding.Record(ctx, name, func(context.Context) (any, error) { calls.Add(1); return v, nil })
				return err
			}
			_ = record("twice", 1)
			for name, v := range map[string]any{"twice": 2, "large": strings.Repeat("x", 64<<10), "invalid": math.NaN()} {
				if err := record(name, v); sharding.CodeOf(err) != sharding.Failed {
					t.Errorf("%s: got %v, want a failure", name, err)
				}
			}
			return b.failing(1, nil)
		}, func(c *holdfasttest.Cluster) {
			if calls.Load() != 3 {
				c.Errorf("got %d calls, want 3", calls.Load())
			}
		})
	})
	inPlaces(t, []string{"workflow"}, func(t *testing.T, p place) {
		b := newBank()
		p.complete(t, b, func(ctx context.Context, x *run) error {
			if _, err := sharding.Record(ctx, "pay", func(ctx context.Context) (int, error) { return 0, b.pay(ctx, x, "a", 1) }); err == nil {
				t.Error("got no error in the function of a workflow")
			}
			return nil
		}, b.has("a", 0))
	})
}

// persons is an entity type that can be erased.
type persons struct {
	typ        *persistence.Type[int, int]
	add, erase sharding.Method[int, int]
	name       sharding.Method[int, string]
}

func newPersons() persons {
	t := counter("person")
	return persons{
		t, persistence.Handle(t, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, same),
		persistence.Erase(t, "erase", func(int, int) ([]int, error) { return nil, nil }, same),
		persistence.Query(t, "name", func(int, int) (string, error) { return "Eve", nil }),
	}
}

// A result is replayed until the data from which it was computed is erased.
func TestRecordErasedWithSource(t *testing.T) {
	inPlaces(t, everywhere, func(t *testing.T, p place) {
		for _, source := range []string{"entity", "indirect", "nested", "sealed"} {
			b, people, desks := newBank(), newPersons(), counter("desk")
			b.entities = append(b.entities, people.typ, desks)
			lookUp := persistence.QueryResult(desks, "look-up", func(ctx context.Context, _ persistence.Result[int], _ int) (string, error) {
				return people.name.Ask(ctx, sharding.RouterOf(ctx), "eve", 0)
			})
			keys := sync.OnceValue(func() *seal.Keys { return seal.New(seal.InJournal(memory.New()), seal.Config{}) })
			var calls atomic.Int32
			p.complete(t, b, func(ctx context.Context, x *run) error {
				direct := func(ctx context.Context) (string, error) { return people.name.Ask(ctx, x.r, "eve", 0) }
				_, _ = people.add.Ask(sharding.Live(ctx), x.r, "eve", 1)
				name, err := sharding.Record(ctx, "name", func(ctx context.Context) (string, error) {
					calls.Add(1)
					switch source {
					case "indirect":
						return lookUp.Ask(ctx, x.r, "1", 0)
					case "nested":
						return sharding.Record(ctx, "name", direct)
					case "sealed":
						_, err := seal.Seal(ctx, keys(), "eve", "Eve")
						return "Eve", err
					}
					return direct(ctx)
				})
				n := b.runs.Load()
				if (name == "Eve") != (n < 3) || errors.Is(err, persistence.ErrReplyErased) != (n == 3) {
					t.Errorf("%s, run %d: got %q, %v; want the name until it is erased", source, n, name, err)
				}

				if n == 2 && source == "sealed" {
					_ = keys().Erase(ctx, "eve")
				} else if n == 2 {
					_, _ = people.erase.Ask(sharding.Live(ctx), x.r, "eve", 0)
				}
				return b.failing(2, nil)
			}, func(c *holdfasttest.Cluster) {
				if calls.Load() != 1 {
					c.Errorf("%s: got %d calls, want 1", source, calls.Load())
				}
			})
		}
	})
}

// The result of a Step or reaction may contain its input, so it is erased with the workflow or the event's entity.
func TestRecordErasedWithOwner(t *testing.T) {
	people := newPersons()
	var keys sync.Map // by the prefix of the invocation's ID
	record := func(ctx context.Context, prefix string) (string, error) {
		keys.Store(prefix, sharding.Key(ctx))
		return sharding.Record(ctx, "name", func(context.Context) (string, error) { return "Eve", nil })
	}
	greeting := projection.React("greeting", people.typ, projection.From(time.Time{}), func(ctx context.Context, _ sharding.Router, _ projection.Envelope[int]) error {
		_, err := record(ctx, journal.KeepPrefix)
		return err
	})
	visits := workflow.New("visit", func(ctx context.Context, w *workflow.Run, _ int) (string, error) {
		return workflow.Step(ctx, w, "greet", func(ctx context.Context) (string, error) { return record(ctx, once.ConditionalPrefix) })
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{people.typ, greeting, visits}}, func(c *holdfasttest.Cluster) {
		ctx := c.Context()
		// check reads the results as someone who knows the keys could.
		check := func(want error) {
			time.Sleep(3 * time.Second)
			for _, prefix := range []string{journal.KeepPrefix, once.ConditionalPrefix} {
				key, _ := keys.Load(prefix)
				v := once.New(once.Config{ID: fmt.Sprint(prefix, key)})
				v.Open(once.Environment{
					Store: requestlog.New(c.Journal(), "", new(admission.Gate)).Intents(),
					Vault: erasure.Vault{Store: c.Journal(), Keyrings: new(erasure.Keyrings)},
				})
				if _, err := v.Record(ctx, once.Naming{}, "name", func(context.Context, once.Naming) ([]byte, error) { return nil, errLater }); !errors.Is(err, want) {
					c.Errorf("%s: got %v, want %v", prefix, err, want)
				}
			}
		}
		_, err := people.add.Ask(ctx, c, "eve", 1)
		if err := errors.Join(err, visits.Start(ctx, c, "eve", 0)); err != nil {
			c.Fatal(err)
		}

		check(nil)
		_, err = people.erase.Ask(ctx, c, "eve", 0)
		if err := errors.Join(err, visits.Erase(ctx, c, "eve", "requested")); err != nil {
			c.Fatal(err)
		}
		check(once.ErrErased)
	})
}

// An error of Record is not stored, so a run may call it again. The Records inside it then return their results.
func TestNestedRecordAfterError(t *testing.T) {
	inPlaces(t, []string{"handler", "step"}, func(t *testing.T, p place) {
		b := newBank()
		var tries, labels atomic.Int32
		ship := func(ctx context.Context) (int32, error) {
			label, err := sharding.Record(ctx, "label", func(context.Context) (int32, error) { return labels.Add(1), nil })
			if err == nil && tries.Add(1) == 1 {
				err = errLater
			}
			return label, err
		}
		p.complete(t, b, func(ctx context.Context, x *run) error {
			label, err := sharding.Record(ctx, "ship", ship)
			if errors.Is(err, errLater) {
				label, err = sharding.Record(ctx, "ship", ship)
			}
			if err != nil {
				return err
			}
			return b.pay(ctx, x, "a", int(label))
		}, b.has("a", 1))
	})
}

// A handler stores its results in its entity. After an erasure, a retry must not repeat the external call.
func TestRecordErasedWithHandler(t *testing.T) {
	people := newPersons()
	var calls atomic.Int32
	greet := persistence.HandleResult(people.typ, "greet", func(ctx context.Context, _ persistence.Result[int], _ int) ([]int, error) {
		_, err := sharding.Record(ctx, "mail", func(context.Context) (int32, error) { return calls.Add(1), nil })
		return nil, cmp.Or(err, errLater)
	}, func(persistence.Result[int]) int { return 0 })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{people.typ}}, func(c *holdfasttest.Cluster) {
		ask := func(command string) error {
			_, err := greet.Ask(sharding.CommandID(c.Context(), command), c, "eve", 0)
			return err
		}
		_ = ask("first")
		if _, err := people.erase.Ask(c.Context(), c, "eve", 0); err != nil {
			c.Fatal(err)
		}
		if err := ask("first"); !errors.Is(err, persistence.ErrReplyErased) || calls.Load() != 1 {
			c.Errorf("got %v after %d calls, want ErrReplyErased after 1", err, calls.Load())
		}
		_ = ask("second")
		if calls.Load() != 2 {
			c.Errorf("got %d calls after a new command, want 2", calls.Load())
		}
	})
}

// The queries inside Record are live, so a function that fails after its command may choose another receiver.
// In a handler, reaction or job, the test kit would also fail the test.
func TestOmittedCommandInRecord(t *testing.T) {
	inPlaces(t, retried, func(t *testing.T, p place) {
		for _, chooses := range []bool{false, true} {
			b, warnings := newBank(), p.logs("without a command of its earlier run")
			p.complete(t, b, func(ctx context.Context, x *run) error {
				_, err := sharding.Record(ctx, "pay", func(ctx context.Context) (bool, error) {
					to := "a"
					if n, _ := b.balance.Ask(ctx, x.r, to, struct{}{}); n > 0 && chooses {
						to = "b"
					}
					return true, b.failing(1, b.pay(ctx, x, to, 10))
				})
				return b.failing(2, err)
			}, b.has("a", 10))
			if got := warnings.n.Load(); got > 1 || (got == 1) != chooses {
				t.Errorf("with another receiver %v: got %d warnings", chooses, got)
			}
		}
	})
}

// A replayed result accounts for the commands that its function has sent, so a later rejection stays a rejection.
// If the function has omitted one of them, the handler must not report that nothing has changed.
func TestRejectionAfterRecord(t *testing.T) {
	for name, want := range map[string]sharding.Code{"direct": sharding.Rejected, "nested": sharding.Rejected, "omitted": sharding.Failed} {
		b, orders := newBank(), counter("order")
		pay := func(ctx context.Context) (bool, error) {
			if b.runs.Load() > 1 {
				return false, nil
			}
			err := b.pay(ctx, &run{r: sharding.RouterOf(ctx)}, "a", 1)
			if name == "omitted" {
				err = errLater
			}
			return true, err
		}
		order := persistence.HandleResult(orders, "order", func(ctx context.Context, _ persistence.Result[int], _ int) ([]int, error) {
			b.runs.Add(1)
			_, err := sharding.Record(ctx, "order", func(ctx context.Context) (bool, error) {
				if name == "nested" {
					return sharding.Record(ctx, "pay", pay)
				}
				return pay(ctx)
			})
			return nil, cmp.Or(b.failing(2, err), errClosed)
		}, func(persistence.Result[int]) int { return 0 })
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: append(b.entities, orders)}, func(c *holdfasttest.Cluster) {
			var err error
			for range 3 {
				_, err = order.Ask(sharding.CommandID(c.Context(), "1"), c, "o", 0)
			}
			if sharding.CodeOf(err) != want || !errors.Is(err, errClosed) {
				c.Errorf("%s: got %v, want the rejection with the code %s", name, err, want)
			}
		})
	}
}
