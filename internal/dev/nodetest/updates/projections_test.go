package updates_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/encoding/shape"
	"github.com/holdfast-go/holdfast/internal/record/shapes"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// books has the prices that the views and reactions of all releases have recorded, by projection and order.
type books struct {
	prices sync.Map
	// broken makes them fail for discounted orders.
	broken atomic.Bool
}

// count returns how many entries have a price.
func (b *books) count(price int) (n int) {
	for _, got := range b.prices.Range {
		if got == price {
			n++
		}
	}
	return n
}

// shop is a release whose command stores a fixed event, and replies with its price.
type shop struct {
	entities []sharding.Entity
	place    sharding.Method[struct{}, int]
}

func newShop[E any](b *books, event E, price func(E) int, adjust ...func(*persistence.Type[int, E])) shop {
	orders := persistence.NewType("order", func(_ int, e E) int { return price(e) })
	persistence.Event[E](orders, "placed")
	for _, f := range adjust {
		f(orders)
	}

	record := func(name string, e projection.Envelope[E]) error {
		if b.broken.Load() && price(e.Event) < 100 {
			return errors.New("the bug that causes the rollback")
		}
		b.prices.LoadOrStore(name+e.Entity, price(e.Event))
		return nil
	}
	view := projection.New(projection.Config[E, projection.NoTx]{
		Name: "invoices", Source: orders, View: projection.Idempotent(nil),
		Handle: func(_ context.Context, _ projection.NoTx, e projection.Envelope[E]) error { return record("view ", e) },
	})
	reaction := projection.React("charge", orders, projection.FromNow(), func(
		_ context.Context, _ sharding.Router, e projection.Envelope[E],
	) error {
		return record("reaction ", e)
	})
	place := persistence.Handle(orders, "place", func(int, struct{}) ([]E, error) { return []E{event}, nil }, func(n int) int { return n })
	return shop{[]sharding.Entity{orders, view, reaction}, place}
}

// selfDecoded is an event that has an UnmarshalJSON method, and no fields that a release could record.
type selfDecoded[T order] struct{ order T }

func (s selfDecoded[T]) MarshalJSON() ([]byte, error)  { return json.Marshal(s.order) }
func (s *selfDecoded[T]) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &s.order) }
func (s selfDecoded[T]) price() int                    { return s.order.price() }

type indentingCodec struct{}

func (indentingCodec) Marshal(v any) ([]byte, error)      { return json.MarshalIndent(v, "", " ") }
func (indentingCodec) Unmarshal(b []byte, into any) error { return json.Unmarshal(b, into) }

func withCodec[E any](t *persistence.Type[int, E]) { t.Codec = indentingCodec{} }

// shopsByEncoding returns, for each way to store an event, a release with the price 100 and one that adds a discount of 30.
func shopsByEncoding(b *books) map[string]func(discounted bool) shop {
	plain, reduced := plainOrder{100}, discountedOrder{100, 30}
	return map[string]func(bool) shop{
		"JSON": func(discounted bool) shop {
			if discounted {
				return newShop(b, reduced, discountedOrder.price)
			}
			return newShop(b, plain, plainOrder.price)
		},
		"Codec": func(discounted bool) shop {
			if discounted {
				return newShop(b, reduced, discountedOrder.price, withCodec)
			}
			return newShop(b, plain, plainOrder.price, withCodec)
		},
		"UnmarshalJSON": func(discounted bool) shop {
			if discounted {
				return newShop(b, selfDecoded[discountedOrder]{reduced}, selfDecoded[discountedOrder].price)
			}
			return newShop(b, selfDecoded[plainOrder]{plain}, selfDecoded[plainOrder].price)
		},
		"renamed protobuf message": func(discounted bool) shop {
			if discounted {
				price := func(d *durationpb.Duration) int { return int(d.GetSeconds()) - int(d.GetNanos()) }
				return newShop(b, &durationpb.Duration{Seconds: 100, Nanos: 30}, price)
			}
			return newShop(b, wrapperspb.Int64(100), func(v *wrapperspb.Int64Value) int { return int(v.GetValue()) })
		},
	}
}

// checkStore returns the output of CheckStore for a release, and whether the check has passed.
func checkStore(c *holdfasttest.Cluster, entities ...sharding.Entity) (string, bool) {
	var out strings.Builder
	cfg := holdfast.Config{Cluster: c.Node(0).ClusterName(), Entities: entities, Journal: c.Journal()}
	err := holdfast.CheckStore(c.Context(), cfg, holdfast.CheckOptions{Output: &out})
	return out.String(), err == nil
}

// confirm records the confirmations of the commands in a report or an error message.
func confirm(c *holdfasttest.Cluster, text string) {
	c.Helper()
	commands := regexp.MustCompile(`holdfast journal confirm STORE '(\S+)'`).FindAllStringSubmatch(text, -1)
	if len(commands) == 0 {
		c.Fatalf("got %q, want a command", text)
	}
	for _, command := range commands {
		changes, err := shape.ParseChanges(command[1])
		check(c, err)
		check(c, shapes.Update(c.Context(), c.Journal(), changes[0].Type, func(r *shapes.Record) bool {
			return r.Confirm(changes[0].Type, changes)
		}))
	}
}

// updateWithOrders replaces the nodes one by one, places orders after each, and returns how many have got a discount.
func updateWithOrders(c *holdfasttest.Cluster, s shop, prefix string) (discounted int) {
	for node := range 3 {
		c.Replace(node, s.entities...)
		for i := range 15 {
			if ask(c, node, s.place, fmt.Sprint(prefix, node, "-", i), struct{}{}) == 70 {
				discounted++
			}
		}
		time.Sleep(5 * time.Second)
	}
	return discounted
}

// No view or reaction handles an event without its new field: not during the update, after the rollback, or after a hotfix.
func TestProjectionsWaitForNewField(t *testing.T) {
	slowtest.Skip(t)
	b, sample := new(books), slowtest.Every(2)
	for name, release := range slowtest.Sorted(shopsByEncoding(b)) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			old := release(false)
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: old.entities}, func(c *holdfasttest.Cluster) {
				b.prices.Clear()
				b.broken.Store(true)
				discounted := updateWithOrders(c, release(true), "a")
				deploy(c, old.entities...)
				deploy(c, release(false).entities...)
				time.Sleep(time.Minute)
				if got := b.count(100); discounted == 0 || got > 2*(45-discounted) || !reports(c, problems.ViewFailing) {
					c.Fatalf("got %d entries without a discount, want that %d of 45 orders wait and are reported", got, discounted)
				}

				b.broken.Store(false)
				discounted += updateWithOrders(c, release(true), "b")
				time.Sleep(time.Minute)
				if with, without := b.count(70), b.count(100); with != 2*discounted || without != 2*(90-discounted) {
					c.Errorf("got %d entries with a discount and %d without, want %d and %d", with, without, 2*discounted, 2*(90-discounted))
				}
			})
		})
	}
}

// The command from check-store lets projections continue without a deployment. It no longer applies once the field is back.
func TestConfirmationContinuesProjections(t *testing.T) {
	slowtest.Skip(t)
	b, sample := new(books), slowtest.Every(2)
	for name, release := range slowtest.Sorted(shopsByEncoding(b)) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			old, next := release(false), release(true)
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: old.entities}, func(c *holdfasttest.Cluster) {
				b.prices.Clear()
				b.broken.Store(true)
				deploy(c, next.entities...)
				ask(c, 0, next.place, "a", struct{}{})
				report, passed := checkStore(c, old.entities...)
				if passed || !strings.Contains(report, "FAIL order/waiting/placed.") {
					c.Fatalf("got the report %q, want a waiting event", report)
				}
				if report, _ := checkStore(c, old.entities[0]); strings.Contains(report, "/waiting/") {
					c.Errorf("without projections: got the report %q", report)
				}

				deploy(c, old.entities...)
				time.Sleep(time.Minute)
				confirm(c, report)
				time.Sleep(time.Minute)
				if report, passed := checkStore(c, old.entities...); b.count(100) != 2 || reports(c, problems.ViewFailing) || !passed {
					c.Fatalf("got %d entries and the report %q, want 2 entries and no problem", b.count(100), report)
				}

				if name == "Codec" || name == "UnmarshalJSON" { // their fields are not recorded, so the removal is permanent
					return
				}
				b.broken.Store(false)
				discounted := updateWithOrders(c, next, "b")
				time.Sleep(time.Minute)
				if got := b.count(70); got != 2*discounted {
					c.Errorf("after the field was deployed again: got %d entries with a discount, want %d", got, 2*discounted)
				}
			})
		})
	}
}

// A confirmation that stays in the settings does not remove the field again when an old node restarts during its next deployment.
func TestLeftoverConfirmation(t *testing.T) {
	b := new(books)
	release := shopsByEncoding(b)["JSON"]
	old, next := release(false), release(true)
	configure := func(_ int, c *holdfast.Config) { c.AcceptChanges = []string{"order/placed:Discount=-"} }

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: old.entities, Configure: configure}, func(c *holdfasttest.Cluster) {
		b.prices.Clear()
		c.Replace(0, next.entities...)
		c.Replace(1, next.entities...)
		c.Replace(2, old.entities...)
		time.Sleep(time.Minute)

		discounted := 0
		for i := range 30 {
			if ask(c, 0, next.place, fmt.Sprint(i), struct{}{}) == 70 {
				discounted++
			}
		}
		time.Sleep(10 * time.Second)
		c.Replace(2, next.entities...)
		time.Sleep(time.Minute)
		if got := b.count(70); discounted == 0 || got != 2*discounted {
			c.Errorf("got %d entries with a discount, want %d", got, 2*discounted)
		}
	})
}

// A release that only drops a field needs no confirmation, and neither does the rollback of a field that was never set.
func TestProjectionsIgnoreDroppedAndUnsetFields(t *testing.T) {
	type datedOrder struct {
		Cents int
		Due   time.Time
	}
	b := new(books)
	plain := newShop(b, plainOrder{100}, plainOrder.price)
	tipped := newShop(b, tippedOrder{100, 5}, func(o tippedOrder) int { return o.Cents })
	dated := newShop(b, datedOrder{Cents: 100}, func(o datedOrder) int { return o.Cents })

	for _, releases := range [][]shop{{tipped, plain}, {plain, dated, plain}} {
		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: releases[0].entities}, func(c *holdfasttest.Cluster) {
			b.prices.Clear()
			ask(c, 0, releases[0].place, "first", struct{}{})
			for i, release := range releases[1:] {
				if report, passed := checkStore(c, release.entities...); !passed {
					c.Errorf("got the report %q", report)
				}
				updateWithOrders(c, release, fmt.Sprint(i))
				if got, want := b.count(100), 2*(1+45*(i+1)); got != want {
					c.Errorf("got %d entries, want %d", got, want)
				}
			}
		})
	}
}

// countedOrder counts how often it is decoded.
type countedOrder struct{ Cents countedCents }

type countedCents int

var decodedOrders atomic.Int64

func (c *countedCents) UnmarshalJSON(b []byte) error {
	decodedOrders.Add(1)
	return json.Unmarshal(b, (*int)(c))
}

func TestProjectionsDecodeOnce(t *testing.T) {
	b := new(books)
	s := newShop(b, countedOrder{100}, func(o countedOrder) int { return int(o.Cents) })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: s.entities[:1]}, func(c *holdfasttest.Cluster) {
		for i := range 20 {
			ask(c, 0, s.place, fmt.Sprint(i), struct{}{})
		}

		decodedOrders.Store(0)
		c.Replace(0, s.entities[:2]...)
		time.Sleep(10 * time.Second)
		if got := decodedOrders.Load(); got != 20 || b.count(100) != 20 {
			c.Errorf("the view has decoded %d events and handled %d, want 20", got, b.count(100))
		}
	})
}
