package bank_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

func deposited(id string, amount, balance int64) bank.Event {
	return bank.Posted{Amount: amount, Kind: bank.Deposited, Balance: balance, Origin: bank.Origin{ID: id}}
}

func TestAccountStateFollowsPostings(t *testing.T) {
	accounts := bank.NewAccounts()
	kit := persistencetest.New(t, accounts.Type)
	client := accounts.Client(kit)
	kit.Given("tenant-a/42", bank.Posted{Amount: 100}, bank.Posted{Amount: -30})

	s, err := client.Deposit(t.Context(), "tenant-a", "42", "k1", 5)
	if want := (bank.Statement{Balance: 75, Sequence: 3}); err != nil || s != want {
		t.Errorf("deposit: got %+v and %v, want %+v", s, err, want)
	}
	s, err = client.Withdraw(t.Context(), "tenant-a", "42", "k2", 75)
	if want := (bank.Statement{Balance: 0, Sequence: 4}); err != nil || s != want {
		t.Errorf("withdraw: got %+v and %v, want %+v", s, err, want)
	}

	kit.Then("tenant-a/42", deposited("k1", 5, 75), bank.Posted{Amount: -75, Kind: bank.Withdrawn, Origin: bank.Origin{ID: "k2"}})

	s, err = client.Balance(t.Context(), "tenant-b", "42")
	if want := (bank.Statement{}); err != nil || s != want {
		t.Errorf("the same number of another tenant: got %+v and %v, want %+v", s, err, want)
	}
}

func TestRepeatedKeyPostsOnce(t *testing.T) {
	accounts := bank.NewAccounts()
	kit := persistencetest.New(t, accounts.Type)
	client := accounts.Client(kit)
	first, err := client.Deposit(t.Context(), "tenant-a", "1", "key", 10)
	if err != nil {
		t.Fatal(err)
	}

	// Far more commands than a window in memory would remember.
	others := make([]bank.Event, 50)
	for i := range others {
		if _, err := client.Deposit(t.Context(), "tenant-a", "1", fmt.Sprintf("other-%d", i), 1); err != nil {
			t.Fatal(err)
		}
		others[i] = deposited(fmt.Sprintf("other-%d", i), 1, int64(11+i))
	}

	again, err := client.Deposit(t.Context(), "tenant-a", "1", "key", 10)
	if err != nil || again != first {
		t.Errorf("repeat: got %+v and %v, want the first reply, %+v", again, err, first)
	}
	kit.Then("tenant-a/1", append([]bank.Event{deposited("key", 10, 10)}, others...)...)
	for name, call := range map[string]func(context.Context) error{
		"another amount": func(ctx context.Context) error {
			_, err := client.Deposit(ctx, "tenant-a", "1", "key", 11)
			return err
		},
		"another command": func(ctx context.Context) error {
			_, err := client.Withdraw(ctx, "tenant-a", "1", "key", 10)
			return err
		},
	} {
		if err := call(t.Context()); sharding.CodeOf(err) != sharding.CommandReused {
			t.Errorf("%s under the key: got %v, want it refused as reused", name, err)
		}
	}
	kit.Then("tenant-a/1")
}

func TestRefusalsKeepTheirNames(t *testing.T) {
	accounts := bank.NewAccounts()
	kit := persistencetest.New(t, accounts.Type)
	client := accounts.Client(kit)
	if _, err := client.Withdraw(t.Context(), "tenant-a", "1", "k1", 1); !errors.Is(err, bank.ErrShortBalance) {
		t.Errorf("got %v, want ErrShortBalance", err)
	}
	kit.Given("tenant-a/1", bank.Posted{Amount: bank.MaxBalance})
	if _, err := client.Deposit(t.Context(), "tenant-a", "1", "k2", 1); !errors.Is(err, bank.ErrExcessBalance) {
		t.Errorf("got %v, want ErrExcessBalance", err)
	}
	if _, err := client.Deposit(t.Context(), "tenant-a", "1", "k3", -5); !errors.Is(err, bank.ErrAmount) {
		t.Errorf("got %v, want ErrAmount", err)
	}
	kit.Then("tenant-a/1")
}

// Events of version 1 contain only the amount.
func TestPostingsOfBeforeAreRead(t *testing.T) {
	accounts := bank.NewAccounts()
	decode := accounts.Type.Decoder()
	for amount, want := range map[int64]bank.Kind{100: bank.Deposited, -30: bank.Withdrawn} {
		e, err := decode(journal.Recorded{Seq: 1, Event: journal.Event{Type: "posted", Version: 1, Payload: fmt.Appendf(nil, `{"amount":%d}`, amount)}})
		if got := (bank.Posted{Amount: amount, Kind: want, Balance: -1}); err != nil || e != bank.Event(got) {
			t.Errorf("got %+v, %v, want %+v", e, err, got)
		}
	}
}
