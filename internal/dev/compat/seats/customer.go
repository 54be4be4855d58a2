package main

import (
	"slices"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Customer is a person with what they have bought.
type Customer struct {
	Name     string    `json:"name"`
	Email    string    `json:"email"`
	Bookings []Booking `json:"bookings"`
	Wishes
}

// Booking is a purchase.
type Booking struct {
	Purchase string `json:"purchase"`
	Show     string `json:"show"`
	Seats    []int  `json:"seats"`
}

// Person is what a customer says of themselves.
type Person struct {
	Name  string `json:"name"`
	Email string `json:"email"`
}

var (
	errNoCustomer = sharding.Reject("no-such-customer")
	errBadPerson  = sharding.Reject("name-and-email-needed")
)

func (c Customer) register(p Person) (Customer, error) {
	if p.Name == "" || p.Email == "" {
		return c, errBadPerson
	}
	c.Name, c.Email = p.Name, p.Email
	return c, nil
}

func (c Customer) book(b Booking) (Customer, error) {
	c.Bookings = append(slices.Clip(c.Bookings), b)
	return c, nil
}

func (c Customer) read(struct{}) (Customer, error) {
	if c.Name == "" {
		return c, errNoCustomer
	}
	return c, nil
}

func (c Customer) known(struct{}) (bool, error) { return c.Name != "", nil }

var (
	customers    = persistence.NewState[Customer]("customer")
	register     = persistence.Update(customers, "register", Customer.register, none[Customer])
	addBooking   = persistence.Update(customers, "book", Customer.book, none[Customer])
	readCustomer = persistence.Query(customers, "read", Customer.read)
	isKnown      = persistence.Query(customers, "known", Customer.known)
	erase        = persistence.Erase(customers, "erase", func(Customer, struct{}) ([]Customer, error) { return nil, nil }, none[Customer])
)
