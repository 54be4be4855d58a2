package disaster_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of TestRewind")
	seeds     = flag.Uint64("seeds", 1, "number of seeds of TestRewind")
)

// order is the state and the event of an order. Renewals counts its remaining reminders.
type order struct {
	Customer string
	Due      time.Time
	Renewals int
}

// shop pays in every place that has an idempotency key. Its workflows all have the same input and read their order,
// and the IDs of orders come from a counter in the journal, so a rewind assigns the ID of a lost order to a new one.
type shop struct {
	entities []sharding.Entity
	next     sharding.Method[struct{}, int]
	place    sharding.Method[order, struct{}]
	read     sharding.Method[struct{}, order]
}

// effectsOf returns the effects of an order.
func effectsOf(customer string) (effects []string) {
	for _, what := range []string{"reaction", "round 0", "round 1", "child 0", "child 1", "step's workflow", "renewal 2", "renewal 1", "invoice 2", "invoice 1"} {
		effects = append(effects, customer+" "+what)
	}
	return effects
}

func newShop(p *provider) *shop {
	counter := persistence.NewState[int]("counter")
	orders := persistence.NewType("order", func(_, o order) order { return o })
	s := &shop{
		next:  persistence.Update(counter, "next", func(n int, _ struct{}) (int, error) { return n + 1, nil }, func(n int) int { return n }),
		place: persistence.Handle(orders, "place", func(_, o order) ([]order, error) { return []order{o}, nil }, func(order) struct{} { return struct{}{} }),
		read:  persistence.Query(orders, "read", func(o order, _ struct{}) (order, error) { return o, nil }),
	}
	type bill struct{ Order, What string }
	pay := func(ctx context.Context, w *workflow.Run, b bill) (_ bool, err error) {
		var o order
		if b.Order != "" {
			o, err = s.read.Ask(ctx, w, b.Order, struct{}{})
		}
		if err != nil {
			return false, err
		}
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (bool, error) { return true, p.pay(ctx, o.Customer+" "+b.What) })
	}
	bills := workflow.New("bill", pay)
	payments := workflow.New("payment", func(ctx context.Context, w *workflow.Run, round int) (bool, error) {
		if _, err := pay(ctx, w, bill{w.ID(), fmt.Sprint("round ", round)}); err != nil {
			return false, err
		}
		if err := w.Sleep(ctx, 3*time.Second); err != nil {
			return false, err
		}
		if _, err := bills.Run(ctx, w, fmt.Sprint(w.ID(), " child ", round), bill{w.ID(), fmt.Sprint("child ", round)}); err != nil {
			return false, err
		}
		if round == 0 {
			return false, workflow.Again(1)
		}
		return workflow.Step(ctx, w, "start", func(ctx context.Context) (bool, error) {
			return true, bills.Start(ctx, sharding.RouterOf(ctx), w.ID()+" step", bill{w.ID(), "step's workflow"})
		})
	})
	persistence.Remind(orders, func(o order) []persistence.Reminder {
		if o.Renewals == 0 {
			return nil
		}
		return []persistence.Reminder{{Name: "renew", Due: o.Due}}
	}, func(ctx context.Context, r persistence.Result[order], _ persistence.Reminder) ([]order, error) {
		o := r.State
		if err := p.pay(ctx, fmt.Sprint(o.Customer, " renewal ", o.Renewals)); err != nil {
			return nil, err
		}
		what := fmt.Sprint("invoice ", o.Renewals)
		err := bills.Start(ctx, sharding.RouterOf(ctx), r.ID+" "+what, bill{r.ID, what})
		return []order{{o.Customer, o.Due.Add(7 * time.Second), o.Renewals - 1}}, err
	})
	charging := projection.React("charging", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[order]) error {
		if e.Seq > 1 {
			return nil
		}
		time.Sleep(2 * time.Second)
		if err := p.pay(ctx, e.Event.Customer+" reaction"); err != nil {
			return err
		}
		return payments.Start(ctx, r, e.Entity, 0)
	})
	fees := schedule.New("fees", "* * * * *", "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		if err := p.pay(ctx, "fee "+due.String()); err != nil {
			return err
		}
		return bills.Start(ctx, r, due.String(), bill{What: "bill " + due.String()})
	})
	counter.Shards, orders.Shards, bills.Shards, payments.Shards = 1, 4, 4, 4
	s.entities = []sharding.Entity{counter, orders, bills, payments, charging, fees}
	return s
}

// cluster starts three nodes.
func (s *shop) cluster(t *testing.T, seed uint64, store journal.Journal) *rig.Rig {
	r := rig.New(rig.Config{Seed: seed, Store: store, Node: func(*rig.Process) holdfast.Config {
		return holdfast.Config{Cluster: "shop", Entities: s.entities, Logger: slog.New(slog.DiscardHandler)}
	}})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := r.Live(ctx); err != nil {
		t.Error(err)
	}
	return r
}

// sell places orders at random intervals for d, and returns the number of the last one.
func (s *shop) sell(t *testing.T, r *rig.Rig, rnd *rand.Rand, d time.Duration) (last int) {
	for until := time.Now().Add(d); time.Now().Before(until); time.Sleep(time.Duration(rnd.Int64N(int64(2 * time.Second)))) {
		node := r.Serving()[0].Node()
		last = ask(t, s.next, node, "orders", struct{}{})
		ask(t, s.place, node, fmt.Sprint(last), order{fmt.Sprintf("customer %x", rnd.Uint64()), time.Now().Add(4 * time.Second), 2})
	}
	return last
}

// The journal returns to a random earlier state, and the shop continues with new customers. The provider executes
// each effect at most once, never merges two, and in the end has all effects of the orders that exist.
func TestRewind(t *testing.T) {
	slowtest.Long(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { rewind(t, seed) })
		})
	}
}

func rewind(t *testing.T, seed uint64) {
	rnd, p, store := rand.New(rand.NewPCG(seed, 0)), newProvider(t), newPrimary()
	s := newShop(p)
	time.Sleep(time.Duration(rnd.Int64N(int64(time.Minute)))) // shifts the schedule
	first := s.cluster(t, seed, store)
	backup := make(chan *memory.Store, 1)
	time.AfterFunc(time.Second+time.Duration(rnd.Int64N(int64(15*time.Second))), func() { backup <- store.backUp() })
	s.sell(t, first, rnd, 20*time.Second)
	time.Sleep(time.Duration(rnd.Int64N(int64(40 * time.Second))))
	for _, process := range first.Living() {
		first.Kill(process, false, 0)
	}

	first.Close()
	_, droppedBefore := p.state()

	second := s.cluster(t, seed, restored(t, <-backup))
	defer second.Close()
	last := s.sell(t, second, rnd, 10*time.Second)
	time.Sleep(time.Minute)
	effects, dropped := p.state()
	for id := 1; id <= last; id++ {
		customer := ask(t, s.read, second.Serving()[0].Node(), fmt.Sprint(id), struct{}{}).Customer
		for _, effect := range effectsOf(customer) {
			if customer != "" && !slices.Contains(effects, effect) {
				t.Errorf("order %d lacks the effect %q", id, effect)
			}
		}
	}

	if dropped == droppedBefore {
		t.Error("no effect was repeated after the rewind, so the run proves nothing")
	}
	t.Logf("%d effects, %d requests repeated after the rewind", len(effects), dropped-droppedBefore)
}
