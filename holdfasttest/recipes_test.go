package holdfasttest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file tests the recipes of docs/how-to/retries.md.

// retryOnce runs recipe in a Step whose first attempt calls change and then fails.
// It passes the workflow's error to check.
func retryOnce(t *testing.T, entity sharding.Entity, recipe, change func(context.Context, sharding.Router) error, check func(*holdfasttest.Cluster, error)) {
	t.Helper()
	jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, w, "recipe", func(ctx context.Context) (int, error) {
			err := recipe(ctx, sharding.RouterOf(ctx))
			if workflow.Attempt(ctx) > 1 {
				return 0, err
			}
			if err := change(sharding.Live(ctx), sharding.RouterOf(ctx)); err != nil {
				t.Error(err)
			}
			return 0, errors.New("the first attempt fails")
		}, workflow.GiveUpAfter(3))
	})
	config := holdfasttest.Config{Runs: 1, Nodes: 1, StrictRetries: true, Entities: []sharding.Entity{entity, jobs}}
	holdfasttest.Run(t, config, func(c *holdfasttest.Cluster) {
		_, err := jobs.Run(c.Context(), c, "1", 0)
		check(c, err)
	})
}

// Every run holds the lock during its work, and releases it afterwards.
func TestLockRecipe(t *testing.T) {
	errLocked := sharding.Reject("locked")
	locks := persistence.NewState[string]("lock")
	current := func(holder string) string { return holder }
	lock := persistence.Update(locks, "lock", func(holder, caller string) (string, error) {
		if holder != "" && holder != caller {
			return holder, errLocked
		}
		return caller, nil
	}, current)
	unlock := persistence.Update(locks, "unlock", func(holder, caller string) (string, error) {
		if holder != caller {
			return holder, nil
		}
		return "", nil
	}, current)
	who := persistence.Query(locks, "who", func(holder string, _ int) (string, error) { return holder, nil })
	export := func(ctx context.Context) error {
		got, err := who.Ask(ctx, sharding.RouterOf(ctx), "export", 0)
		if got != sharding.Key(ctx) {
			t.Errorf("attempt %d: got the holder %q, want the Step's key", workflow.Attempt(ctx), got)
		}
		return err
	}
	recipe := func(ctx context.Context, r sharding.Router) error {
		live, holder := sharding.Live(ctx), sharding.Key(ctx)
		if _, err := lock.Ask(live, r, "export", holder); err != nil {
			return err
		}
		defer func() { _, _ = unlock.Ask(context.WithoutCancel(live), r, "export", holder) }()
		return export(ctx)
	}
	unchanged := func(context.Context, sharding.Router) error { return nil }
	retryOnce(t, locks, recipe, unchanged, func(c *holdfasttest.Cluster, err error) {
		if got, failed := who.Ask(c.Context(), c, "export", 0); got != "" || errors.Join(err, failed) != nil {
			c.Errorf("got the holder %q, %v, %v, want a free lock", got, err, failed)
		}
	})
}

// A retry keeps the outcome of the first run, although the failed operation would now succeed.
func TestPaymentRecipes(t *testing.T) {
	type bill struct{ Charged, Credited, Invoiced int }
	const customer, creditLimit = "anna", 10
	errNoFunds, errUndeliverable := sharding.Reject("no-funds"), sharding.Reject("undeliverable")
	bills := persistence.NewState[bill]("bill")
	current := func(b bill) bill { return b }
	charge := persistence.Update(bills, "charge", func(b bill, n int) (bill, error) {
		if b.Charged+n > b.Credited+creditLimit {
			return b, errNoFunds
		}
		b.Charged += n
		return b, nil
	}, current)
	credit := persistence.Update(bills, "credit", func(b bill, n int) (bill, error) {
		b.Credited += n
		return b, nil
	}, current)
	invoice := persistence.Update(bills, "invoice", func(b bill, n int) (bill, error) {
		b.Invoiced += n
		return b, nil
	}, current)
	read := persistence.Query(bills, "read", func(b bill, _ int) (bill, error) { return b, nil })
	expect := func(want bill, wantErr error) func(*holdfasttest.Cluster, error) {
		return func(c *holdfasttest.Cluster, err error) {
			if !errors.Is(err, wantErr) {
				c.Errorf("got %v, want %v", err, wantErr)
			}
			if got, err := read.Ask(c.Context(), c, customer, 0); got != want {
				c.Errorf("got %+v, %v, want %+v", got, err, want)
			}
		}
	}

	t.Run("fallback", func(t *testing.T) {
		const price = 2 * creditLimit
		recipe := func(ctx context.Context, r sharding.Router) error {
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
		}
		topUp := func(ctx context.Context, r sharding.Router) error {
			_, err := credit.Ask(ctx, r, customer, price)
			return err
		}
		retryOnce(t, bills, recipe, topUp, expect(bill{Credited: price, Invoiced: price}, nil))
	})

	t.Run("refund", func(t *testing.T) {
		const price = creditLimit
		var inStock atomic.Bool
		deliver := func(ctx context.Context) (bool, error) { return inStock.Load(), ctx.Err() }
		recipe := func(ctx context.Context, r sharding.Router) error {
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
		}
		restock := func(context.Context, sharding.Router) error {
			inStock.Store(true)
			return nil
		}
		retryOnce(t, bills, recipe, restock, func(c *holdfasttest.Cluster, err error) {
			inStock.Store(false) // for the next seed
			expect(bill{Charged: price, Credited: price}, errUndeliverable)(c, err)
		})
	})
}
