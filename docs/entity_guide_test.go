package docs_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/passivation"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// This file has the orders and accounts that entities.md, tenants.md and testing.md quote.

type Order struct {
	Price          int
	PayBy          time.Time
	Paid, Canceled bool
}

type Event interface{ applyTo(o *Order) }

type (
	Drafted struct{}
	Placed  struct {
		Price int
		PayBy time.Time
	}
	Paid     struct{}
	Canceled struct{}
)

func (Drafted) applyTo(*Order)    {}
func (e Placed) applyTo(o *Order) { *o = Order{Price: e.Price, PayBy: e.PayBy} }
func (Paid) applyTo(o *Order)     { o.Paid = true }
func (Canceled) applyTo(o *Order) { o.Canceled = true }

type Pay struct {
	Account string
	Amount  int
}

type Withdraw struct{ Amount int }

var (
	ErrPlaced = sharding.Reject("already-placed")
	ErrClosed = sharding.Reject("order-closed")
	ErrPrice  = sharding.Reject("wrong-price")

	orders   = newOrders()
	markPaid = persistence.Handle(orders, "mark-paid", func(o Order, amount int) ([]Event, error) {
		switch {
		case o.PayBy.IsZero() || o.Paid || o.Canceled:
			return nil, ErrClosed
		case amount != o.Price:
			return nil, ErrPrice
		}
		return []Event{Paid{}}, nil
	}, func(o Order) bool { return o.Paid })
	cancelOrder = persistence.Handle(orders, "cancel", func(o Order, _ struct{}) ([]Event, error) {
		if o.Paid {
			return nil, ErrClosed
		}
		return []Event{Canceled{}}, nil
	}, func(o Order) bool { return o.Canceled })
	orderPrice = persistence.Query(orders, "price", func(o Order, _ struct{}) (int, error) { return o.Price, nil })

	prices = persistence.NewState[int]("price")
	quote  = persistence.Query(prices, "quote", func(int, struct{}) (int, error) { return listPrice, nil })

	budgets  = newBudgets()
	withdraw = persistence.Update(budgets, "withdraw", func(spent int, w Withdraw) (int, error) {
		if spent+w.Amount > budget {
			return spent, ErrShort
		}
		return spent + w.Amount, nil
	}, func(spent int) int { return budget - spent })
)

const listPrice, budget = 10, 1000

// newBudgets returns a type of accounts whose state is the amount that has been spent.
func newBudgets() *persistence.Type[int, int] {
	accounts := persistence.NewState[int]("account")
	accounts.Passivation = sharding.Passivation{MaxEntities: 200_000, MaxBytes: 1 << 30, Order: passivation.WTinyLFU}
	return accounts
}

var placeAtPrice = persistence.HandlePure(orders, "place-at-price", func(r persistence.Result[Order], price int) ([]Event, error) {
	if !r.State.PayBy.IsZero() {
		return nil, ErrPlaced
	}
	return []Event{Placed{Price: price, PayBy: r.Now.Add(24 * time.Hour)}}, nil
}, func(persistence.Result[Order]) struct{} { return struct{}{} })

var place = persistence.HandleResult(orders, "place", func(ctx context.Context, r persistence.Result[Order], item string) ([]Event, error) {
	if !r.State.PayBy.IsZero() {
		return nil, ErrPlaced
	}
	price, err := quote.Ask(ctx, sharding.RouterOf(ctx), item, struct{}{})
	if err != nil {
		return nil, err
	}
	return []Event{Placed{Price: price, PayBy: r.Now.Add(24 * time.Hour)}}, nil
}, func(r persistence.Result[Order]) int { return r.State.Price })

func payOrder(ctx context.Context, r sharding.Router, order string, p Pay) (left int, err error) {
	err = persistence.Transact(ctx, r,
		markPaid.On(order, p.Amount, nil), // rejects a closed order or a wrong amount
		withdraw.On(p.Account, Withdraw{p.Amount}, &left))
	return left, err
}

func payInFull(ctx context.Context, r sharding.Router, order, account string) (left int, err error) {
	price, err := sharding.Record(ctx, "price", func(ctx context.Context) (int, error) {
		return orderPrice.Ask(ctx, r, order, struct{}{})
	})
	if err != nil {
		return 0, err
	}
	return payOrder(ctx, r, order, Pay{account, price})
}

func payAll(ctx context.Context, r sharding.Router, account string, ids []string) (left int, err error) {
	amounts, err := sharding.Record(ctx, "prices", func(ctx context.Context) (amounts []int, err error) {
		for _, id := range ids {
			price, err := orderPrice.Ask(ctx, r, id, struct{}{})
			if err != nil {
				return nil, err
			}
			amounts = append(amounts, price)
		}
		return amounts, nil
	})
	if err != nil {
		return 0, err
	}

	var steps []sharding.Step
	total := 0
	for i, id := range ids {
		steps = append(steps, markPaid.On(id, amounts[i], nil)) // rejects another price
		total += amounts[i]
	}
	err = persistence.Transact(ctx, r, append(steps, withdraw.On(account, Withdraw{total}, &left))...)
	return left, err
}

func payWithFee(ctx context.Context, r sharding.Router, order string, p Pay) (left int, err error) {
	fee, err := quote.Ask(api.AnyTenant(ctx), r, "fee", struct{}{})
	if err != nil {
		return 0, err
	}
	err = persistence.Transact(ctx, r,
		markPaid.On(order, p.Amount, nil), // the ID from the path already has the tenant
		withdraw.On(api.CallerOf(ctx).Scope(p.Account), Withdraw{p.Amount + fee}, &left))
	return left, err
}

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

func TestReminderInTestGuide(t *testing.T) {
	kit := persistencetest.New(t, orders)
	placed := Placed{PayBy: kit.Now().Add(24 * time.Hour)}
	kit.Given("paid", placed, Paid{})
	kit.Given("unpaid", placed)

	kit.Advance(25 * time.Hour)
	kit.Then("unpaid", Canceled{})
	kit.Then("paid") // no new events
}

// Each way to pay charges once, and the reminder cancels only the unpaid order.
func TestOrdersWithStrictRetries(t *testing.T) {
	cfg := strictConfig(orders, prices, budgets)
	cfg.Handler = func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Handle(m, "POST /orders/{id}", place)
		api.Handle(m, "PUT /orders/{id}", placeAtPrice)
		api.HandleFunc(m, "POST /orders/{id}/payment", payOrder)
		api.HandleFunc(m, "POST /orders/{id}/full-payment", payInFull)
		api.HandleFunc(m, "POST /accounts/{id}/payments", payAll)
		return m
	}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for i, step := range []struct{ route, body, want string }{
			{"POST /orders/1", `"tea"`, "200 10"},
			{"POST /orders/1/payment", `{"Account":"anna","Amount":10}`, "200 990"},
			{"PUT /orders/2", "20", "204"},
			{"POST /orders/2/full-payment", `"anna"`, "200 970"},
			{"PUT /orders/3", "30", "204"},
			{"PUT /orders/4", "40", "204"},
			{"POST /accounts/anna/payments", `["3","4"]`, "200 900"},
			{"PUT /orders/5", "50", "204"},
			{"POST /accounts/anna/payments", `["4","5"]`, "409"},
		} {
			for range 2 {
				if got := sendWithKey(c, strconv.Itoa(i), step.route, step.body); !strings.HasPrefix(got, step.want) {
					c.Errorf("%s: got %s, want %s", step.route, got, step.want)
				}
			}
		}

		// The guide's deadline of a day would take long to simulate.
		faulttest.Must(placeDue.Ask(c.Context(), c, "unpaid", time.Now().Add(time.Second)))
		time.Sleep(5 * time.Second)
		for id, want := range map[string]bool{"unpaid": true, "1": false} {
			if got := faulttest.Must(orders.Load(c.Context(), c.Journal(), id)).State; got.Canceled != want {
				c.Errorf("order %s: got %+v, want Canceled=%t", id, got, want)
			}
		}
	})
}

var placeDue = persistence.Handle(orders, "place-due",
	func(_ Order, due time.Time) ([]Event, error) { return []Event{Placed{PayBy: due}}, nil },
	func(Order) struct{} { return struct{}{} })

// Exactly the paid orders are charged, although clients cancel an order if its payment fails or is slow.
func TestOrderPaymentKeepsTotal(t *testing.T) {
	cfg := holdfasttest.Config{
		Runs: 1, StrictRetries: true, Entities: []sharding.Entity{orders, prices, budgets},
		Handler: func(n *holdfast.Node) http.Handler {
			m := api.New(n)
			m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme"}, nil }
			api.HandleFunc(m, "POST /plain/{id}", payOrder)
			api.HandleFunc(m, "POST /fee/{id}", payWithFee)
			return m
		},
	}

	for _, tt := range []struct {
		route, account string
		cost           int
	}{{"plain", "acme/anna", listPrice}, {"fee", "anna", 2 * listPrice}} {
		holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
			const count = 20
			canceled := faulttest.Send(c, count, func(ctx context.Context, id string) error {
				price, err := place.Ask(sharding.CommandID(ctx, "place"), c, "acme/"+id, "acme/tea")
				if err != nil {
					return err
				}

				paying, stop := context.WithTimeout(ctx, 5*time.Second)
				defer stop()
				body := strings.NewReader(fmt.Sprintf(`{"Account":%q,"Amount":%d}`, tt.account, price))
				req := faulttest.Must(http.NewRequestWithContext(paying, http.MethodPost, "http://localhost/"+tt.route+"/"+id, body))
				req.Header.Set("Idempotency-Key", "pay-"+id)
				if resp, err := c.Client().Do(req); err == nil {
					_ = resp.Body.Close()
				}

				_, err = cancelOrder.Ask(ctx, c, "acme/"+id, struct{}{}) // rejected if the order is paid
				return err
			})

			left := faulttest.Must(withdraw.Ask(c.Context(), c, "acme/anna", Withdraw{}))
			if want := budget - (count-canceled)*tt.cost; left != want || canceled == count {
				c.Errorf("%s: got %d with %d canceled orders, want %d and some paid orders", tt.route, left, canceled, want)
			}
		})
	}
}

func TestRejectedOrderPayment(t *testing.T) {
	kit := workflowtest.New(t, orders, prices, budgets)
	faulttest.Must(place.Ask(t.Context(), kit, "1", "tea"))
	faulttest.Must(withdraw.Ask(t.Context(), kit, "ben", Withdraw{budget}))

	for _, tt := range []struct {
		pay  Pay
		want error
	}{{Pay{"ben", listPrice}, ErrShort}, {Pay{"anna", 1}, ErrPrice}, {Pay{"anna", listPrice}, nil}, {Pay{"anna", listPrice}, ErrClosed}} {
		if _, err := payOrder(t.Context(), kit, "1", tt.pay); !errors.Is(err, tt.want) {
			t.Errorf("%v: got %v, want %v", tt.pay, err, tt.want)
		}
	}
}
