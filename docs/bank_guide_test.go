package docs_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file has the bank of the tutorial, and the workflow that how-to/workflows.md adds to it.

// Account is the state of an account: the sum of its events.
type Account struct{ Balance int64 }

// Posted is the event that changes an account.
type Posted struct{ Amount int64 }

// Move is a command: put money in, or take it out if the amount is negative.
type Move struct {
	Amount int64 `json:"amount"`
}

// Correction is a command for operators. The tags limit the damage that a typo can do.
type Correction struct {
	Amount int64 `json:"amount" required:"true" minimum:"-10000" maximum:"10000"`
}

// Statement is the reply to commands and queries.
type Statement struct {
	Balance int64 `json:"balance"`
}

// ErrShort rejects a command. errors.Is recognizes it on other nodes, too.
var ErrShort = sharding.Reject("short-balance")

// Apply returns the account after an event.
func (a Account) Apply(e Posted) Account { return Account{a.Balance + e.Amount} }

// Move decides which events a command causes.
func (a Account) Move(m Move) ([]Posted, error) {
	if a.Balance+m.Amount < 0 {
		return nil, fmt.Errorf("%w: there is %d", ErrShort, a.Balance)
	}
	return []Posted{{m.Amount}}, nil
}

// Correct repairs a balance, even if that overdraws the account.
func (a Account) Correct(c Correction) ([]Posted, error) { return []Posted{{c.Amount}}, nil }

// Statement returns the reply.
func (a Account) Statement() Statement { return Statement{a.Balance} }

var (
	accounts = persistence.NewType("account", Account.Apply)
	move     = persistence.Handle(accounts, "move", Account.Move, Account.Statement)
	read     = persistence.Query(accounts, "read", func(a Account, _ struct{}) (Statement, error) { return a.Statement(), nil })
)

// Transfer moves money from one account to another.
type Transfer struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Amount int64  `json:"amount"`
}

// ErrAmount rejects a transfer that would take money from its recipient.
var ErrAmount = sharding.Reject("amount-not-positive")

func transfer(ctx context.Context, r sharding.Router, _ string, t Transfer) (left Statement, err error) {
	if t.Amount <= 0 {
		return left, ErrAmount
	}
	err = persistence.Transact(ctx, r, move.On(t.From, Move{-t.Amount}, &left), move.On(t.To, Move{t.Amount}, nil))
	return left, err
}

type Payout struct {
	Account string `json:"account" caller:"user"`
	Amount  int64  `json:"amount"`
}

var ErrDeclined = sharding.Reject("declined")

var payouts = workflow.New("payout", func(ctx context.Context, w *workflow.Run, p Payout) (string, error) {
	if p.Amount <= 0 {
		return "", ErrAmount
	}
	if _, err := move.Ask(ctx, w, p.Account, Move{-p.Amount}); err != nil {
		return "", err // nothing was withdrawn
	}
	// A canceled request may still be paid, so always wait for the provider's decision.
	status, err := workflow.Step(context.WithoutCancel(ctx), w, "send", func(ctx context.Context) (string, error) {
		return send(ctx, sharding.Key(ctx), p)
	})
	if errors.Is(err, ErrDeclined) { // after any other error, the provider may have paid
		_, failed := move.Ask(w.Always(ctx), w, p.Account, Move{p.Amount})
		return "", errors.Join(err, failed)
	}
	return status, err
})

func TestTransferKeepsTotal(t *testing.T) {
	cfg := holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{accounts}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Must(move.Ask(c.Context(), c, "alice", Move{155}))
		succeeded := faulttest.Send(c, 20, func(ctx context.Context, id string) error {
			_, err := transfer(sharding.CommandID(ctx, id), c, "", Transfer{"alice", "bob", 10})
			return err
		})

		for id, want := range map[string]int64{"alice": 5, "bob": 150} {
			if got := faulttest.Must(read.Ask(c.Context(), c, id, struct{}{})).Balance; got != want || succeeded != 15 {
				c.Errorf("%s: got %d after %d transfers, want %d after 15", id, got, succeeded, want)
			}
		}
	})
}
