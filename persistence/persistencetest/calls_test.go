package persistencetest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// As on a node, a retry receives the recorded reply of its query and does not repeat its command. This also holds
// if the handler calls the other kit directly.
func TestRetriedHandlerDepositsOnce(t *testing.T) {
	accounts := persistence.NewType("account", account.apply)
	deposit := persistence.Handle(accounts, "deposit", account.deposit, account.balance)
	balance := persistence.Query(accounts, "balance", func(a account, _ struct{}) (int, error) { return a.Balance, nil })
	for _, direct := range []bool{false, true} {
		bank, runs, errMail := persistencetest.New(t, accounts), 0, errors.New("the mail server is unavailable")
		grants := persistence.NewType("grant", func(sum, n int) int { return sum + n })
		double := persistence.HandleResult(grants, "double", func(ctx context.Context, _ persistence.Result[int], id string) ([]int, error) {
			r := sharding.RouterOf(ctx)
			if direct {
				r = bank
			}
			amount, err := balance.Ask(ctx, r, id, struct{}{})
			if err == nil {
				_, err = deposit.Ask(ctx, r, id, amount)
			}
			runs++
			if runs == 1 {
				return nil, errMail
			}
			return []int{amount}, errors.Join(err, sharding.Passivate(ctx))
		}, func(r persistence.Result[int]) int { return r.State })
		kit := persistencetest.New(t, grants)
		kit.CallThrough(bank)
		bank.Given("anna", deposited{10})
		for _, want := range []error{errMail, nil, nil} {
			if _, err := double.Ask(sharding.CommandID(t.Context(), "key"), kit, "1", "anna"); !errors.Is(err, want) {
				t.Errorf("direct %v: got %v, want %v", direct, err, want)
			}
		}

		bank.Then("anna", deposited{10})
		kit.Then("1", 10)
		if runs != 2 {
			t.Errorf("direct %v: got %d runs, want 2", direct, runs)
		}
	}
}

// Tests pass fakes to their handlers in contexts, and expect panics to reach them.
func TestHandlerRunsInCallersGoroutine(t *testing.T) {
	type fakeKey struct{}
	orders := persistence.NewState[int]("order")
	explode := persistence.QueryResult(orders, "explode", func(ctx context.Context, _ persistence.Result[int], _ int) (int, error) {
		panic(ctx.Value(fakeKey{}))
	})
	defer func() {
		if got := recover(); got != "fake" {
			t.Errorf("got the panic %v, want the context's value", got)
		}
	}()
	_, err := explode.Ask(context.WithValue(t.Context(), fakeKey{}, "fake"), persistencetest.New(t, orders), "1", 0)
	t.Errorf("got %v, want a panic", err)
}
