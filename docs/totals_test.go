//go:build system

package docs_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file runs the guides' short examples that move money or stock under faults.

var (
	errNoFunds = sharding.Reject("no-funds")

	tallies = persistence.NewState[int]("tally")
	credit  = persistence.Update(tallies, "credit", func(n, by int) (int, error) { return n + by, nil }, func(n int) int { return n })
	charge  = persistence.Update(tallies, "charge", func(n, by int) (int, error) {
		if by > n {
			return n, errNoFunds
		}
		return n - by, nil
	}, func(n int) int { return n })
)

// addTo adds to a tally, and returns its new value.
func addTo(c *holdfasttest.Cluster, id string, amount int) int {
	return faulttest.Must(credit.Ask(c.Context(), c, id, amount))
}

func TestTransactionGuideKeepsTotal(t *testing.T) {
	withdraw, deposit := charge, credit
	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{tallies}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		node := c
		addTo(c, "alice", 1550)
		succeeded := faulttest.Send(c, 20, func(ctx context.Context, transferID string) error {
			var left int
			err := persistence.Transact(sharding.CommandID(ctx, transferID), node,
				withdraw.On("alice", 100, &left),
				deposit.On("bob", 100, nil))
			return err
		})

		if alice, bob := addTo(c, "alice", 0), addTo(c, "bob", 0); alice != 50 || bob != 1500 || succeeded != 15 {
			c.Errorf("got %d and %d after %d transfers, want 50 and 1500 after 15", alice, bob, succeeded)
		}
	})
}

// Each paid order either has a reserved item or is canceled.
func TestReactionGuideKeepsTotal(t *testing.T) {
	type (
		OrderEvent any
		Paid       struct{ Item string }
		Reserve    struct{ Order string }
	)
	const count, supply = 20, 15
	ErrSoldOut := sharding.Reject("sold-out")

	orders := persistence.NewType("order", func(_ bool, e OrderEvent) bool { return e == Canceled{} })
	persistence.Event[Paid](orders, "paid")
	persistence.Event[Canceled](orders, "canceled")
	isCanceled := func(canceled bool) bool { return canceled }
	pay := persistence.Handle(orders, "pay", func(_ bool, item string) ([]OrderEvent, error) { return []OrderEvent{Paid{item}}, nil }, isCanceled)
	cancel := persistence.Handle(orders, "cancel", func(bool, string) ([]OrderEvent, error) { return []OrderEvent{Canceled{}}, nil }, isCanceled)

	items := persistence.NewState[[]string]("item")
	reserve := persistence.Update(items, "reserve", func(holders []string, r Reserve) ([]string, error) {
		if len(holders) == supply {
			return holders, ErrSoldOut
		}
		return append(holders, r.Order), nil
	}, func(holders []string) int { return len(holders) })

	reserving := projection.React("reserving", orders, projection.FromNow(),
		func(ctx context.Context, r sharding.Router, e projection.Envelope[OrderEvent]) error {
			paid, ok := e.Event.(Paid)
			if !ok {
				return nil
			}
			_, err := reserve.Ask(ctx, r, paid.Item, Reserve{Order: e.Entity})
			if errors.Is(err, ErrSoldOut) {
				_, err = cancel.Ask(ctx, r, e.Entity, "sold out")
			}
			return err
		})

	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{orders, items, reserving}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Send(c, count, func(ctx context.Context, id string) error {
			_, err := pay.Ask(sharding.CommandID(ctx, "pay"), c, id, "mug")
			return err
		})
		time.Sleep(2 * time.Minute)

		reserved := map[string]bool{}
		for _, id := range faulttest.Must(items.Load(c.Context(), c.Journal(), "mug")).State {
			reserved[id] = true
		}
		for i := range count {
			id := fmt.Sprint(i)
			if canceled := faulttest.Must(orders.Load(c.Context(), c.Journal(), id)).State; canceled == reserved[id] || len(reserved) != supply {
				c.Errorf("order %s: got canceled=%t and the reservations %v", id, canceled, reserved)
			}
		}
	})
}

const customer, price, funds = "anna", 1, 5

// runRecipe runs a recipe of how-to/retries.md in Steps whose first result is lost. It passes the number of
// successful workflows to check.
func runRecipe(t *testing.T, recipe func(context.Context, sharding.Router) error, check func(c *holdfasttest.Cluster, succeeded int), more ...sharding.Entity) {
	jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(context.WithoutCancel(ctx), w, "recipe", func(ctx context.Context) (int, error) {
			if err := recipe(ctx, sharding.RouterOf(ctx)); workflow.Attempt(ctx) > 1 {
				return 0, err
			}
			return 0, errors.New("the result was lost")
		})
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: append(more, tallies, budgets, jobs)}, func(c *holdfasttest.Cluster) {
		addTo(c, customer, funds)
		ids := faulttest.CancelAtEachStep(c, jobs, func(ctx context.Context, id string) (string, error) { return id, jobs.Start(ctx, c, id, 0) })

		succeeded := 0
		for _, id := range ids {
			if _, err := jobs.Wait(c.Context(), c, id); err == nil {
				succeeded++
			}
		}
		check(c, succeeded)
	})
}

// postOffice is the carrier and the mail service of the first recipe.
type postOffice struct{}

func (postOffice) EstimateDelivery(ctx context.Context, parcel string) (string, error) {
	return parcel + " arrives on Monday", ctx.Err()
}

func (postOffice) Send(ctx context.Context, _, _ string) error { return ctx.Err() }

func TestFirstRecipeKeepsTotal(t *testing.T) {
	const worker = "worker"
	var carrier, mail postOffice
	heartbeat := credit
	order := struct {
		ID, Amount      int
		Account, Parcel string
	}{1, price, customer, "tea"}

	runRecipe(t, func(ctx context.Context, r sharding.Router) error {
		_ = heartbeat.Tell(sharding.Live(ctx), r, worker, order.ID) // in every run

		if _, err := withdraw.Ask(ctx, r, order.Account, Withdraw{order.Amount}); err != nil { // once
			return err
		}
		date, err := sharding.Record(ctx, "date", func(ctx context.Context) (string, error) { // until it succeeds
			return carrier.EstimateDelivery(ctx, order.Parcel)
		})
		if err != nil {
			return err
		}
		return mail.Send(ctx, sharding.Key(ctx), date) // in every run, with the same idempotency key
	}, func(c *holdfasttest.Cluster, succeeded int) {
		if left := faulttest.Must(withdraw.Ask(c.Context(), c, customer, Withdraw{})); left != budget-succeeded*price || succeeded == 0 {
			c.Errorf("got %d of %d after %d orders", left, budget, succeeded)
		}
	})
}

func TestFallbackRecipeKeepsTotal(t *testing.T) {
	debts := persistence.NewState[int]("debt")
	invoice := persistence.Update(debts, "invoice", func(n, by int) (int, error) { return n + by, nil }, func(n int) int { return n })

	runRecipe(t, func(ctx context.Context, r sharding.Router) error {
		paid, err := sharding.Record(ctx, "wallet", func(ctx context.Context) (bool, error) {
			_, err := charge.Ask(ctx, r, customer, price)
			if errors.Is(err, errNoFunds) {
				return false, nil
			}
			return true, err
		})
		if err == nil && !paid {
			_, err = invoice.Ask(ctx, r, customer, price)
		}
		return err
	}, func(c *holdfasttest.Cluster, succeeded int) {
		charged, invoiced := funds-addTo(c, customer, 0), faulttest.Must(invoice.Ask(c.Context(), c, customer, 0))
		if charged+invoiced != succeeded*price || invoiced == 0 {
			c.Errorf("got %d charged and %d invoiced for %d orders", charged, invoiced, succeeded)
		}
	}, debts)
}

func TestRefundRecipeKeepsTotal(t *testing.T) {
	const supply = funds - 2
	errUndeliverable := sharding.Reject("undeliverable")
	var mu sync.Mutex
	parcels := map[string]bool{} // by idempotency key
	deliver := func(ctx context.Context) (bool, error) {
		mu.Lock()
		defer mu.Unlock()
		if len(parcels) < supply {
			parcels[sharding.Key(ctx)] = true
		}
		return parcels[sharding.Key(ctx)], ctx.Err()
	}

	runRecipe(t, func(ctx context.Context, r sharding.Router) error {
		key := sharding.Key(ctx)
		if _, err := charge.Ask(sharding.CommandID(ctx, key+"charge"), r, customer, price); err != nil {
			return err
		}
		if delivered, err := sharding.Record(ctx, "deliver", deliver); delivered || err != nil {
			return err
		}
		if _, err := credit.Ask(sharding.CommandID(ctx, key+"refund"), r, customer, price); err != nil {
			return err
		}
		return errUndeliverable
	}, func(c *holdfasttest.Cluster, succeeded int) {
		if charged := funds - addTo(c, customer, 0); charged != supply*price || succeeded != supply {
			c.Errorf("got %d charged for %d orders, want %d orders", charged, succeeded, supply)
		}

		mu.Lock()
		defer mu.Unlock()
		clear(parcels) // for the next seed
	})
}
