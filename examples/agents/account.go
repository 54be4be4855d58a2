package main

import (
	"context"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	price = 10 // credits per message
	// A new tenant gets these credits and this number of concurrent replies.
	trialCredits = 100
	trialLimit   = 2
)

// Account holds a tenant's credits and its limit of concurrent replies.
type Account struct {
	Bought, Spent, Limit int
}

// Plan adds credits and sets the number of concurrent replies. As a response, it has the remaining credits.
type Plan struct {
	Credits int `json:"credits" minimum:"0" maximum:"1000000"`
	Limit   int `json:"limit" minimum:"1" maximum:"100" required:"true"`
}

var errNoCredits = sharding.Reject("no-credits")

var (
	accounts    = persistence.NewState[Account]("account")
	buy         = persistence.Update(accounts, "buy", Account.buy, Account.plan)
	charge      = persistence.Update(accounts, "charge", Account.charge, Account.credits)
	refund      = persistence.Update(accounts, "refund", Account.refund, Account.credits)
	readAccount = persistence.Query(accounts, "read", func(a Account, _ struct{}) (Plan, error) { return a.plan(), nil })

	// generating limits the concurrent replies of each account.
	generating = workflow.NewLimit("generating", func(string) int { return trialLimit })
)

func (a Account) credits() int { return trialCredits + a.Bought - a.Spent }

func (a Account) plan() Plan {
	if a.Limit == 0 {
		a.Limit = trialLimit
	}
	return Plan{a.credits(), a.Limit}
}

func (a Account) buy(p Plan) (Account, error) {
	a.Bought, a.Limit = a.Bought+p.Credits, p.Limit
	return a, nil
}

func (a Account) charge(amount int) (Account, error) {
	if a.credits() < amount {
		return a, fmt.Errorf("%w: a message costs %d credits, but only %d are left", errNoCredits, amount, a.credits())
	}
	a.Spent += amount
	return a, nil
}

func (a Account) refund(amount int) (Account, error) {
	a.Spent -= amount
	return a, nil
}

func changePlan(ctx context.Context, r sharding.Router, account string, p Plan) (Plan, error) {
	if err := generating.SetSize(ctx, r, account, p.Limit); err != nil {
		return Plan{}, err
	}
	return buy.Ask(ctx, r, account, p)
}
