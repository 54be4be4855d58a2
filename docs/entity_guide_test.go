package docs_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/passivation"
)

// This file has the orders and accounts that how-to/write-an-entity.md quotes.

type Order struct {
	PayBy          time.Time
	Paid, Canceled bool
}

type Event interface{ applyTo(o *Order) }

type (
	Drafted  struct{}
	Placed   struct{ PayBy time.Time }
	Paid     struct{}
	Canceled struct{}
)

func (Drafted) applyTo(*Order)    {}
func (e Placed) applyTo(o *Order) { o.PayBy = e.PayBy }
func (Paid) applyTo(o *Order)     { o.Paid = true }
func (Canceled) applyTo(o *Order) { o.Canceled = true }

type Pay struct {
	Account string
	Amount  int
}

type Withdraw struct{ Amount int }

var ErrClosed = sharding.Reject("order-closed")

func newOrders() *persistence.Type[Order, Event] {
	orders := persistence.NewType("order", func(o Order, e Event) Order {
		e.applyTo(&o)
		return o
	})
	persistence.Event[Drafted](orders, "drafted")
	persistence.Event[Placed](orders, "placed")
	persistence.Event[Paid](orders, "paid")
	persistence.Event[Canceled](orders, "canceled")

	persistence.Remind(orders,
		func(o Order) []persistence.Reminder { // the reminders pending in this state
			if o.PayBy.IsZero() || o.Paid || o.Canceled {
				return nil
			}
			return []persistence.Reminder{{Name: "cancel", Due: o.PayBy}} // set by Placed{PayBy: r.Now.Add(24 * time.Hour)}
		},
		func(context.Context, persistence.Result[Order], persistence.Reminder) ([]Event, error) {
			return []Event{Canceled{}}, nil // the events must clear the reminder
		})

	return orders
}

// The reminder cancels only an order that was placed and is still unpaid after a day.
func TestEntityGuideReminder(t *testing.T) {
	orders := newOrders()
	kit := persistencetest.New(t, orders)
	placed := Placed{PayBy: kit.Now().Add(24 * time.Hour)}
	kit.Given("draft", Drafted{})
	kit.Given("paid", placed, Paid{})
	kit.Given("unpaid", placed)

	kit.Advance(23 * time.Hour)
	kit.Then("unpaid")

	kit.Advance(2 * time.Hour)
	kit.Then("unpaid", Canceled{})
	kit.Then("paid")
	kit.Then("draft")
}

// A repeated payment withdraws once, a second payment is rejected, and the account's rejection reaches the caller.
func TestEntityGuidePayment(t *testing.T) {
	errOverdrawn := sharding.Reject("overdrawn")
	accounts := persistence.NewState[int]("account")
	accounts.Passivation = sharding.Passivation{MaxEntities: 200_000, MaxBytes: 1 << 30, Order: passivation.WTinyLFU}
	withdraw := persistence.Update(accounts, "withdraw", func(spent int, w Withdraw) (int, error) {
		if spent+w.Amount > 100 {
			return spent, errOverdrawn
		}
		return spent + w.Amount, nil
	}, func(spent int) int { return spent })

	orders := newOrders()
	pay := persistence.HandleResult(orders, "pay", func(ctx context.Context, r persistence.Result[Order], p Pay) ([]Event, error) {
		if r.State.Paid || r.State.Canceled {
			return nil, ErrClosed
		}
		if _, err := withdraw.Ask(ctx, sharding.RouterOf(ctx), p.Account, Withdraw{p.Amount}); err != nil {
			return nil, err
		}
		return []Event{Paid{}}, nil
	}, func(r persistence.Result[Order]) bool { return r.State.Paid })

	cfg := holdfasttest.Config{Nodes: 1, Runs: 1, Entities: []sharding.Entity{accounts, orders}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for range 2 {
			if paid, err := pay.Ask(sharding.CommandID(c.Context(), "payment"), c, "1", Pay{"anna", 60}); err != nil || !paid {
				c.Errorf("got %v, %v, want a paid order", paid, err)
			}
		}

		if _, err := pay.Ask(c.Context(), c, "1", Pay{"anna", 10}); !errors.Is(err, ErrClosed) {
			c.Errorf("got %v, want %v", err, ErrClosed)
		}
		if _, err := pay.Ask(c.Context(), c, "2", Pay{"anna", 60}); !errors.Is(err, errOverdrawn) {
			c.Errorf("got %v, want %v", err, errOverdrawn)
		}
	})
}
