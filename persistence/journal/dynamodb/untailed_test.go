package dynamodb

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/internal/handling"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

type sale struct{ Cents int }

// shop runs one process after another on a table.
type shop struct {
	t      *testing.T
	table  *fake
	orders *persistence.Type[sale, sale]
	sell   sharding.Method[int, int]
}

func newShop(t *testing.T) *shop {
	orders := persistence.NewType("order", func(_, e sale) sale { return e })
	sell := persistence.Handle(orders, "sell", func(_ sale, n int) ([]sale, error) { return []sale{{n}}, nil }, func(s sale) int { return s.Cents })
	return &shop{t, newFake(), orders, sell}
}

// run runs a process, and calls use after its projection has caught up. Without a projection, it uses NoTail.
func (s *shop) run(p persistence.Bindable, use func(r sharding.Router, p projection.Managed)) {
	store, w := s.table.open(s.t, func(c *Config) { c.NoTail = p == nil }), shardtest.Empty(s.t)
	w.Generation = uint64(time.Now().UnixMilli())
	options := persistence.BindOptions{Steady: true, Shards: 2}
	entities := []sharding.Entity{s.orders.BindStore(store, options)}
	var managed projection.Managed
	if p != nil {
		entities = append(entities, p.BindStore(store, options))
		managed, _ = entities[1].(projection.Managed)
	}

	n := w.Start(shardtest.Setup{Entities: entities})
	defer n.End()
	w.Place()
	pass(10 * time.Second)
	use(n, managed)
}

func (s *shop) sellWithNoTail() {
	s.run(nil, func(r sharding.Router, _ projection.Managed) {
		if _, err := s.sell.Ask(s.t.Context(), r, "a", 100); err != nil {
			s.t.Fatal(err)
		}
	})
}

func (s *shop) view(name string, allowGaps bool) persistence.Bindable {
	return projection.New(projection.Config[sale, projection.NoTx]{
		Name: name, Source: s.orders, View: projection.Idempotent(nil), AllowGaps: allowGaps,
		Handle: func(context.Context, projection.NoTx, projection.Envelope[sale]) error { return nil },
	})
}

func (s *shop) expect(what string, p persistence.Bindable, defect projection.Defect, active int) {
	s.run(p, func(_ sharding.Router, p projection.Managed) {
		got, err := p.Status(s.t.Context())
		if err != nil || got.Building() || got.Defect != defect || p.Health().Defect != defect || got.Active != active {
			s.t.Errorf("%s: got defect %q and active version %d (%v), want %q and %d", what, got.Defect, got.Active, err, defect, active)
		}
	})
}

func TestViewAfterNoTail(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.run(nil, func(sharding.Router, projection.Managed) {})
		s.expect("without events", s.view("early", false), "", 1)

		s.sellWithNoTail()
		s.expect("a view that was absent", s.view("early", false), "tail-off", 1)
		s.expect("a new view", s.view("late", false), "tail-off", 0)
		s.expect("with AllowGaps", s.view("lenient", true), "", 1)

		s.run(s.view("late", false), func(r sharding.Router, p projection.Managed) {
			if err := p.Activate(t.Context(), projection.AdminOptions{Router: r}); err != nil {
				t.Fatal(err)
			}
		})
		s.expect("an accepted view", s.view("late", false), "", 1)
		s.sellWithNoTail()
		s.expect("after further events", s.view("late", false), "tail-off", 1)
	})
}

func TestReactionAfterNoTail(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		var name string
		react := func() persistence.Bindable {
			return projection.React("mail", s.orders, projection.FromNow(), func(ctx context.Context, _ sharding.Router, _ projection.Envelope[sale]) error {
				name = handling.Of(ctx).Name
				return nil
			})
		}

		s.sellWithNoTail()
		s.expect("a new reaction", react(), "", 1)
		s.run(react(), func(r sharding.Router, _ projection.Managed) {
			if _, err := s.sell.Ask(t.Context(), r, "a", 100); err != nil {
				t.Fatal(err)
			}
		})
		s.expect("after a new event", react(), "", 1)
		if name != "mail/v1" {
			t.Errorf("the function ran for %q, want mail/v1", name)
		}

		s.sellWithNoTail()
		s.expect("a reaction that was absent", react(), "tail-off", 1)
	})
}
