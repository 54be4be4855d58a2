package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Person has the contact details of a customer.
type Person struct {
	Name  string `json:"name"`
	Email string `json:"email"`
}

// Customer is a person and their tickets.
type Customer struct {
	Person
	Tickets []Ticket `json:"tickets"`
}

var (
	errNoCustomer = sharding.Reject("no-such-customer")
	errBadPerson  = sharding.Reject("name-and-email-needed")
	errDeclined   = sharding.Reject("card-declined")
)

func (c Customer) register(p Person) (Customer, error) {
	if p.Name == "" || p.Email == "" {
		return c, errBadPerson
	}
	return Customer{p, c.Tickets}, nil
}

func (c Customer) book(t Ticket) (Customer, error) {
	if c.Name == "" { // erased during the purchase
		return c, nil
	}
	return Customer{c.Person, append(slices.Clip(c.Tickets), t)}, nil
}

func (c Customer) read(struct{}) (Customer, error) {
	if c.Name == "" {
		return c, errNoCustomer
	}
	return c, nil
}

var (
	customers    = persistence.NewState[Customer]("customer")
	register     = persistence.Update(customers, "register", Customer.register, none[Customer])
	bookTicket   = persistence.Update(customers, "book", Customer.book, none[Customer])
	readCustomer = persistence.Query(customers, "read", Customer.read)
	isKnown      = persistence.Query(customers, "known", func(c Customer, _ struct{}) (bool, error) { return c.Name != "", nil })
	erase        = persistence.Erase(customers, "erase", func(Customer, struct{}) ([]Customer, error) { return nil, nil }, none[Customer])
)

// Order is the input of a purchase. It selects the seats of a hold, specific seats, or a number of seats.
// It has no personal data, because the history of a workflow is kept.
type Order struct {
	Customer string `json:"customer" required:"true" minLength:"1" maxLength:"100" pattern:"^[^\\x00-\\x1f]+$"`
	Show     string `json:"show" required:"true" minLength:"1" maxLength:"100" pattern:"^[^\\x00-\\x1f]+$"`
	Hold     string `json:"hold,omitempty" pattern:"^[\\w-]{1,64}$"`
	Seats    []int  `json:"seats,omitempty"`
	Count    int    `json:"count,omitempty" minimum:"1"`
}

// Ticket is the result of a purchase.
type Ticket struct {
	Show  string `json:"show"`
	Seats []int  `json:"seats"`
	Price int    `json:"price"`
}

// Charge is the payment provider's report, from its response or from a later webhook.
type Charge struct {
	State string `json:"state"` // "paid", "pending", "declined" or "failed"
}

var (
	charged   = workflow.Signal[Charge]("charged")
	purchases = workflow.New("purchase", purchase)
	// The ID of a purchase becomes part of the provider's URLs, so it must not be a path such as "..".
	purchaseID = regexp.MustCompile(`^[\w-]{1,64}$`)
)

func purchase(ctx context.Context, w *workflow.Run, o Order) (Ticket, error) {
	if !purchaseID.MatchString(w.ID()) {
		return Ticket{}, fmt.Errorf("%w: the ID must have 1 to 64 letters, digits, hyphens or underscores", errBadName)
	}
	if known, err := isKnown.Ask(ctx, w, o.Customer, struct{}{}); err != nil || !known {
		return Ticket{}, cmp.Or(err, errNoCustomer)
	}

	name := "purchase/" + w.ID() // clients cannot use a slash, so they cannot release or take over this hold
	hold, err := reserveSeat.Ask(ctx, w, o.Show, Wish{Hold: name, Replaces: o.Hold, Seats: o.Seats, Count: o.Count})
	if err != nil {
		return Ticket{}, err
	}
	if err = pay(ctx, w, o.Customer, hold.Price); err == nil {
		_, err = sellHold.Ask(ctx, w, o.Show, name)
	}
	if err != nil {
		var refund error
		if !errors.Is(err, errDeclined) { // the provider has the charge, and cancels it whether it is paid or pending
			_, refund = ask[struct{}](w.Always(ctx), w, "refunds", nil)
		}
		_, release := releaseHold.Ask(w.Always(ctx), w, o.Show, Release{name})
		return Ticket{}, errors.Join(err, refund, release)
	}

	ticket := Ticket{o.Show, hold.Seats, hold.Price}
	if _, err := bookTicket.Ask(w.Always(ctx), w, o.Customer, ticket); err != nil {
		return Ticket{}, err
	}
	_, _ = workflow.Step(ctx, w, "receipt", func(ctx context.Context) (struct{}, error) {
		c, err := readCustomer.Ask(ctx, sharding.RouterOf(ctx), o.Customer, struct{}{}) // not through w, which would record the address
		if err != nil {
			return struct{}{}, err
		}
		return api.Post[struct{}](ctx, flags.Provider+"/mails", sharding.Key(ctx), map[string]any{"to": c.Email, "ticket": ticket})
	}) // the ticket is valid even if no receipt can be sent
	return ticket, nil
}

// pay charges the customer. It returns nil only if the provider has confirmed the payment.
func pay(ctx context.Context, w *workflow.Run, customer string, cents int) error {
	// Wait for the response even after a cancellation. Otherwise the refund could overtake the charge.
	request := map[string]any{"customer": customer, "cents": cents}
	charge, err := ask[Charge](context.WithoutCancel(ctx), w, "charges", request)
	for deadline := w.Now().Add(5 * time.Minute); err == nil && charge.State == "pending"; {
		charge, err = charged.Receive(ctx, w, max(deadline.Sub(w.Now()), time.Second))
	}

	switch {
	case err != nil, charge.State == "paid":
		return err
	case charge.State == "declined", charge.State == "failed":
		return errDeclined
	}
	return fmt.Errorf("the charge has the unknown state %q", charge.State)
}

// ask sends a request about this purchase to the payment provider, until the provider accepts or declines it.
// Other errors, such as status 401 or 409, do not show whether an earlier attempt has moved money.
func ask[R any](ctx context.Context, w *workflow.Run, what string, in any) (R, error) {
	return workflow.Step(ctx, w, what, func(ctx context.Context) (R, error) {
		out, err := api.Post[R](ctx, flags.Provider+"/"+what+"/"+url.PathEscape(w.ID()), sharding.Key(ctx), in)
		if e, ok := errors.AsType[*api.ServiceError](err); ok && e.Status == http.StatusPaymentRequired {
			return out, errDeclined
		}
		if err != nil {
			return out, errors.New(err.Error()) // unlike err, this is never permanent
		}
		return out, nil
	}, workflow.Timeout(5*time.Second))
}
