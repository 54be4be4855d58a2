package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Order is what a customer wants. It has no personal data, because the history of a workflow is
// kept.
type Order struct {
	Customer string `json:"customer"`
	Show     string `json:"show"`
	Count    int    `json:"count"`
	Gift
}

// Ticket is what they get.
type Ticket struct {
	Seats  []int  `json:"seats"`
	Price  int    `json:"price"`
	Charge string `json:"charge"`
}

// Charge is what the payment provider says. A pending one is followed by a signal.
type Charge struct {
	ID      string `json:"id"`
	Pending bool   `json:"pending"`
}

// Paid is how a pending charge ended.
type Paid struct {
	Declined bool `json:"declined"`
}

var (
	errDeclined = sharding.Reject("card-declined")
	paid        = workflow.Signal[Paid]("paid")
)

func newPurchases(p provider) *workflow.Type[Order, Ticket] {
	return workflow.New("purchase", func(ctx context.Context, w *workflow.Run, o Order) (Ticket, error) {
		id := w.ID()
		if ok, err := isKnown.Ask(ctx, w, o.Customer, struct{}{}); err != nil || !ok {
			return Ticket{}, errors.Join(err, errNoCustomer)
		}
		got, err := reserveSeats.Ask(ctx, w, o.Show, Reserve{id, o.Count})
		if err != nil {
			return Ticket{}, err
		}
		// The key is our own, and not sharding.Key(ctx): the refund has to name the charge.
		charge, err := workflow.Step(ctx, w, "charge", func(ctx context.Context) (Charge, error) { return p.charge(ctx, id, o.Customer, got.Price) })
		if err == nil && charge.Pending {
			var end Paid
			if end, err = paid.Receive(ctx, w, 5*time.Minute); err == nil && end.Declined {
				err = errDeclined
			}
		}
		if err == nil {
			_, err = confirmHold.Ask(ctx, w, o.Show, id)
		}
		if err != nil {
			return Ticket{}, errors.Join(err, undo(w.Always(ctx), w, p, o, err))
		}
		if _, err := addBooking.Ask(ctx, w, o.Customer, Booking{id, o.Show, got.Seats}); err != nil {
			return Ticket{}, err
		}
		if err := o.give(ctx, w, o.Customer); err != nil {
			return Ticket{}, err
		}
		_, err = workflow.Step(ctx, w, "receipt", func(ctx context.Context) (struct{}, error) {
			c, err := readCustomer.Ask(ctx, sharding.RouterOf(ctx), o.Customer, struct{}{}) // not by w, which would remember the address
			if errors.Is(err, errNoCustomer) {
				return struct{}{}, nil // erased since
			} else if err != nil {
				return struct{}{}, err
			}
			return struct{}{}, p.post(ctx, "/mails", sharding.Key(ctx), map[string]string{"to": c.Email}, nil)
		})
		return Ticket{got.Seats, got.Price, charge.ID}, err
	})
}

func undo(ctx context.Context, w *workflow.Run, p provider, o Order, why error) error {
	var err error
	if !errors.Is(why, errDeclined) { // the charge may have been made, also when the step was cancelled
		_, err = workflow.Step(ctx, w, "void", func(ctx context.Context) (struct{}, error) {
			return struct{}{}, p.post(ctx, "/void", w.ID(), nil, nil)
		})
	}
	_, err2 := releaseHold.Ask(ctx, w, o.Show, w.ID())
	return errors.Join(err, err2)
}

// provider is the URL of one for payments and mails, which does a thing once for each key.
type provider string

// charge takes the price of a purchase.
func (p provider) charge(ctx context.Context, purchase, customer string, amount int) (c Charge, err error) {
	return c, p.post(ctx, "/charges", purchase, map[string]any{"customer": customer, "amount": amount}, &c)
}

func (p provider) post(ctx context.Context, path, key string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, string(p)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", key)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it was read
	switch {
	case resp.StatusCode == http.StatusPaymentRequired:
		return errDeclined
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("the provider says %s", resp.Status)
	case out == nil:
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(out)
}
