package main

import "github.com/holdfast-go/holdfast/persistence"

// Customer is the holder of an account.
type Customer struct {
	Address string `json:"address" required:"true"`
}

func (Customer) move(to Customer) (Customer, error) { return to, nil }
func (c Customer) reply() Customer                  { return c }

var (
	customers = persistence.NewState[Customer]("customer")
	move      = persistence.Update(customers, "move", Customer.move, Customer.reply)
	profile   = persistence.Query(customers, "profile", func(c Customer, _ struct{}) (Customer, error) { return c, nil })
)
