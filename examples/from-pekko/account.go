package main

import (
	"fmt"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Account is the state of an account. Its amounts are in cents.
type Account struct {
	Balance int64 `json:"balance"`
}

// An Event changes an account by the amount of its entry.
type Event interface{ entry() Entry }

// Entry is an amount with its description.
type Entry struct {
	Cents int64  `json:"cents" required:"true" minimum:"1" maximum:"100000000000"`
	Text  string `json:"text"`
}

type (
	// Deposited adds money.
	Deposited Entry
	// Withdrawn removes money.
	Withdrawn Entry
	// CarriedOver has the balance of an account whose earlier events Pekko has deleted.
	CarriedOver struct {
		Balance int64 `json:"balance"`
	}
	// Corrected is a repair by an operator. Its amount may be negative.
	Corrected struct {
		Cents int64  `json:"cents" required:"true" minimum:"-1000000" maximum:"1000000"`
		Text  string `json:"text" required:"true"`
	}
)

func (e Deposited) entry() Entry   { return Entry(e) }
func (e Withdrawn) entry() Entry   { return Entry{-e.Cents, e.Text} }
func (e CarriedOver) entry() Entry { return Entry{e.Balance, "balance carried over"} }
func (e Corrected) entry() Entry   { return Entry(e) }

var errShort = sharding.Reject("short-balance")

func (a Account) apply(e Event) Account { return Account{a.Balance + e.entry().Cents} }

func (a Account) withdraw(e Entry) ([]Event, error) {
	if e.Cents > a.Balance {
		return nil, fmt.Errorf("%w: %d requested, %d available", errShort, e.Cents, a.Balance)
	}
	return []Event{Withdrawn(e)}, nil
}

func (Account) deposit(e Entry) ([]Event, error)     { return []Event{Deposited(e)}, nil }
func (Account) correct(c Corrected) ([]Event, error) { return []Event{c}, nil }
func (a Account) reply() Account                     { return a }

var (
	accounts = persistence.NewType("account", Account.apply)
	deposit  = persistence.Handle(accounts, "deposit", Account.deposit, Account.reply)
	withdraw = persistence.Handle(accounts, "withdraw", Account.withdraw, Account.reply)
	balance  = persistence.Query(accounts, "balance", func(a Account, _ struct{}) (Account, error) { return a, nil })
)

func init() {
	persistence.Handle(accounts, "correct", Account.correct, Account.reply) // only for "holdfast entity call"

	persistence.Event[Deposited](accounts, "deposited")
	persistence.Event[Withdrawn](accounts, "withdrawn")
	persistence.Event[CarriedOver](accounts, "carried-over")
	persistence.Event[Corrected](accounts, "corrected")
}
