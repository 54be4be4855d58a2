package projection_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// A busy reaction is replaced by one with another name and other commands. Each event is handled by one of them.
func TestReactionInGracefulUpdate(t *testing.T) {
	slowtest.Skip(t)
	from, to := newList("from"), newList("to")
	release := func(name, formerly string, offset int) []sharding.Entity {
		reaction := projection.React(name, from.Type, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
			if !wait.Sleep(ctx, 700*time.Millisecond) {
				return ctx.Err()
			}
			return to.add.Tell(ctx, r, e.Entity, e.Event+offset)
		})
		reaction.Formerly = formerly
		return []sharding.Entity{from.Type, to.Type, reaction}
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: release("copying", "", 0)}, func(c *holdfasttest.Cluster) {
		const entities, events = 8, 40
		for n := range entities * events {
			from.mustAdd(c, fmt.Sprint(n%entities), n/entities)
		}
		for node := range 3 {
			c.Replace(node, release("forwarding", "copying", 1000)...)
		}

		pass(time.Minute)
		updated := false
		for n := range entities {
			got := to.items(c, fmt.Sprint(n))
			for i := range got {
				updated, got[i] = updated || got[i] >= 1000, got[i]%1000
			}
			if want := from.items(c, fmt.Sprint(n)); !slices.Equal(got, want) {
				c.Errorf("entity %d: got %v, want %v", n, got, want)
			}
		}

		if !updated {
			c.Error("the old release has handled all events, so the update came too late")
		}
	})
}

// Work that succeeds after the timeout is recorded, although its context has expired.
func TestHandlerOutlastsTimeout(t *testing.T) {
	for _, each := range []time.Duration{1900 * time.Millisecond, 31 * time.Second} {
		for _, kind := range []string{"reaction", "view"} {
			synctest.Test(t, func(t *testing.T) {
				l, calls := newLedger(t, memory.New()), 0
				send := func() { calls++; pass(each) }
				p := projection.React("mails", l.typ, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[Deposited]) error { send(); return nil })
				if kind == "view" {
					p = projection.New(projection.Config[Deposited, projection.NoTx]{
						Name: "mails", Source: l.typ, View: projection.Idempotent(nil),
						Handle: func(context.Context, projection.NoTx, projection.Envelope[Deposited]) error { send(); return nil },
					})
				}

				b, err := p.Bind(l.store, persistence.BindOptions{Steady: true, Services: services.NewWithBell()})
				if err != nil {
					t.Fatal(err)
				}
				l.deposit("anna", make([]int, 16)...)
				if behind, _, _ := runFor(t, b, 20*time.Minute).Behind(); calls != 16 || behind != 0 {
					t.Errorf("%s with %v per event: got %d calls and %d unhandled events, want 16 and 0", kind, each, calls, behind)
				}
			})
		}
	}
}

// A transaction that outlasts the timeout cannot commit, so the view must try smaller ones.
func TestSQLHandlerOutlastsTimeout(t *testing.T) {
	slowtest.Skip(t)
	l, db := memoryRig(t)
	l.deposit("anna", 1, 2, 3)
	b := l.totals(db, projection.Config[Deposited, *sql.Tx]{Timeout: time.Second, HandleAll: func(ctx context.Context, tx *sql.Tx, events []projection.Envelope[Deposited]) error {
		if len(events) > 2 {
			<-ctx.Done()
			return nil
		}
		for _, e := range events {
			if err := addTotal(ctx, tx, e); err != nil {
				return err
			}
		}
		return nil
	}})
	start(t, b, process(0, 1, 1))
	wantBehind(t, b, 0)
	l.wantTotals(db)
}

type (
	plainOrder   struct{ Item string }
	voucherOrder struct {
		Item    string
		Voucher string `json:",omitempty"`
	}
)

// orderRelease returns a program whose reaction stores each event in seen.
func orderRelease[E any](seen *sync.Map) ([]sharding.Entity, sharding.Method[E, int]) {
	orders := persistence.NewType("order", func(n int, _ E) int { return n + 1 })
	place := persistence.Handle(orders, "place", func(_ int, e E) ([]E, error) { return []E{e}, nil }, func(n int) int { return n })
	return []sharding.Entity{orders, projection.React("fulfill", orders, projection.FromNow(), func(_ context.Context, _ sharding.Router, e projection.Envelope[E]) error {
		seen.Store(e.Entity, e.Event)
		return nil
	})}, place
}

func TestReactionWithUnknownField(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	var seen sync.Map
	plain, _ := orderRelease[plainOrder](&seen)
	vouchers, place := orderRelease[voucherOrder](&seen)
	// placeAll returns the orders that were stored with their voucher.
	placeAll := func(c *holdfasttest.Cluster, node int) (ids []string) {
		source, _ := vouchers[0].(*persistence.Type[int, voucherOrder])
		for n := range 30 {
			ctx, cancel := context.WithTimeout(c.Context(), 100*time.Millisecond)
			_, _ = place.Ask(ctx, c.Node(node), fmt.Sprint(n), voucherOrder{"book", "v"}) // the journal shows the result
			cancel()
			for e, err := range source.History(c.Context(), c.Journal(), fmt.Sprint(n), 0) {
				if err == nil && e.Event.Voucher != "" {
					ids = append(ids, fmt.Sprint(n))
				}
			}
		}
		return ids
	}
	count := func(ids []string) (complete, partial int) {
		for _, id := range ids {
			switch e, _ := seen.Load(id); e.(type) {
			case voucherOrder:
				complete++
			case plainOrder:
				partial++
			}
		}
		return complete, partial
	}
	for name, last := range slowtest.Sorted(map[string][]sharding.Entity{"update": vouchers, "rollback": plain}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: plain}, func(c *holdfasttest.Cluster) {
				seen.Clear()
				c.Replace(0, vouchers...)
				pass(20 * time.Second)
				ids := placeAll(c, 0)
				pass(150 * time.Second)
				early, partial := count(ids)
				if partial > 0 || early == len(ids) || len(c.Node(0).Problems(c.Context()).Problems) != 1 {
					c.Fatalf("got %d complete and %d partial events of %d, want that some wait and are reported", early, partial, len(ids))
				}

				want := [2]int{len(ids), 0}
				if name == "update" {
					c.Replace(1, last...)
				} else {
					want = [2]int{early, 0}
					c.Replace(0, last...)
				}

				pass(4 * time.Minute)
				if complete, partial := count(ids); [2]int{complete, partial} != want {
					c.Errorf("got %d complete and %d partial events, want %v", complete, partial, want)
				}
			})
		})
	}

	t.Run("removed field", func(t *testing.T) {
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: vouchers}, func(c *holdfasttest.Cluster) {
			seen.Clear()
			c.Replace(0, plain...)
			pass(20 * time.Second)
			ids := placeAll(c, 1)
			pass(2 * time.Second)
			if complete, partial := count(ids); partial == 0 || complete+partial != len(ids) {
				c.Errorf("got %d complete and %d partial events of %d, want that none waits", complete, partial, len(ids))
			}
		})
	})
}

// The log must not claim that a failing event was handled if it was erased instead.
func TestReactionLogsErasureOfFailingEvent(t *testing.T) {
	slowtest.Skip(t)
	const handled, deleted = "has handled the event that it was stuck at", "continues without the event that it was stuck at"
	for name, test := range map[string]struct {
		erase bool
		// first is the history that the erasure starts.
		first         []int
		want, notWant string
	}{
		"repaired":             {want: handled, notWant: deleted},
		"erased":               {erase: true, want: deleted, notWant: handled},
		"erased with an event": {erase: true, first: []int{0}, want: deleted, notWant: handled},
	} {
		t.Run(name, func(t *testing.T) {
			from := newList("from")
			erase := persistence.Erase(from.Type, "erase", func(int, struct{}) ([]int, error) { return test.first, nil }, func(int) int { return 0 })
			var repaired atomic.Bool
			reaction := projection.React("outbox", from.Type, projection.FromNow(), func(_ context.Context, _ sharding.Router, e projection.Envelope[int]) error {
				if e.Event == 1 && !repaired.Load() {
					return errors.New("the address is invalid")
				}
				return nil
			})
			var log strings.Builder // the handler serializes writes
			cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{from.Type, reaction}, Logger: slog.New(slog.NewTextHandler(&log, nil))}
			holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
				repaired.Store(false)
				from.mustAdd(c, "anna", 1)
				pass(time.Second)
				repaired.Store(!test.erase)
				if test.erase {
					if _, err := erase.Ask(c.Context(), c, "anna", struct{}{}); err != nil {
						c.Fatal(err)
					}
				}
				pass(10 * time.Second)
			})
			if got := log.String(); !strings.Contains(got, test.want) || strings.Contains(got, test.notWant) {
				t.Errorf("got the log %s, want %q and not %q", got, test.want, test.notWant)
			}
		})
	}
}

func TestProblemOfFailingReaction(t *testing.T) {
	slowtest.Skip(t)
	from := newList("from")
	reaction := projection.React("shipping", from.Type, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[int]) error {
		return errors.New("the warehouse is not responding")
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{from.Type, reaction}}, func(c *holdfasttest.Cluster) {
		from.mustAdd(c, "7", 1)
		pass(20 * time.Second)
		open := c.Node(0).Problems(c.Context()).Problems
		if len(open) != 1 || open[0].What != "the reaction shipping is not making progress" || strings.Contains(open[0].Callers+open[0].Next+open[0].Do, "view") {
			c.Errorf("got %+v, want one problem that describes a reaction", open)
		}
	})
}
