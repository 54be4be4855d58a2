package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// maxItems keeps a checkout below the limit of 100 entities per transaction.
const maxItems = 50

var (
	errOutOfStock = sharding.Reject("out-of-stock")
	errQuantity   = sharding.Reject("bad-quantity")
	errEmptyCart  = sharding.Reject("empty-cart")
	errFullCart   = sharding.Reject("full-cart")
	errNoOrder    = sharding.Reject("no-such-order")
	errPlaced     = sharding.Reject("already-placed")
	errChanged    = sharding.Reject("changed-in-the-meantime")
)

// Stock is a tenant's supply of one SKU. Its ID is tenant/sku.
type Stock struct {
	Free  int `json:"free"`
	Price int `json:"price"`
}

// Movement is the event of a Stock: a delivery, an order's share, or a correction by staff.
type Movement struct {
	Change int    `json:"change"`
	Price  int    `json:"price"`
	Reason string `json:"reason"`
}

// Delivery is a message from the warehouse.
type Delivery struct {
	ID, Tenant, SKU string
	Quantity, Price int
}

// Share is the part of an order that is taken from one Stock.
type Share struct {
	Order           string
	Quantity, Price int
}

// Correction sets the free quantity, unless it has changed since the user saw it.
type Correction struct {
	From   int    `json:"from"`
	To     int    `json:"to" minimum:"0"`
	Reason string `json:"reason" required:"true"`
	By     string `json:"by" caller:"user"`
}

func (s Stock) apply(m Movement) Stock { return Stock{s.Free + m.Change, m.Price} }

func (s Stock) deliver(d Delivery) ([]Movement, error) {
	if d.Quantity <= 0 || d.Price < 0 {
		return nil, errQuantity
	}
	return []Movement{{d.Quantity, d.Price, "delivery " + d.ID}}, nil
}

func (s Stock) take(t Share) ([]Movement, error) {
	switch {
	case t.Quantity > s.Free:
		return nil, fmt.Errorf("%w: %d left", errOutOfStock, s.Free)
	case t.Price != s.Price:
		return nil, fmt.Errorf("%w: the price is now %d", errChanged, s.Price)
	}
	return []Movement{{-t.Quantity, s.Price, "order " + t.Order}}, nil
}

func (s Stock) correct(c Correction) ([]Movement, error) {
	if c.From != s.Free {
		return nil, fmt.Errorf("%w: %d are free", errChanged, s.Free)
	}
	return []Movement{{c.To - c.From, s.Price, "correction by " + c.By + ": " + c.Reason}}, nil
}

// Cart contains the quantities that a customer wants, by SKU. Its ID is tenant/customer/.
type Cart struct {
	Items map[string]int `json:"items,omitempty"`
}

// Item sets the quantity of one SKU in a cart.
type Item struct {
	SKU      string `json:"sku"`
	Quantity int    `json:"quantity" minimum:"0" maximum:"1000"`
}

func (c Cart) put(i Item) (Cart, error) {
	items := map[string]int{}
	maps.Copy(items, c.Items)
	items[i.SKU] = i.Quantity
	if i.Quantity == 0 {
		delete(items, i.SKU)
	}
	switch {
	case len(items) > maxItems:
		return c, errFullCart
	case len(items) == 0:
		return Cart{}, nil
	}
	return Cart{items}, nil
}

func (c Cart) empty(bought Cart) (Cart, error) {
	if !maps.Equal(c.Items, bought.Items) {
		return c, fmt.Errorf("%w: the cart has other items", errChanged)
	}
	return Cart{}, nil
}

// Order is both the state of an order and its only event. Its ID is tenant/customer/number.
type Order struct {
	Tenant   string         `json:"tenant"`
	Customer string         `json:"customer"`
	Items    map[string]int `json:"items,omitempty"`
	Total    int            `json:"total"`
}

func (o Order) place(p Order) ([]Order, error) {
	if o.Customer != "" {
		return nil, errPlaced
	}
	return []Order{p}, nil
}

func (o Order) read(struct{}) (Order, error) {
	if o.Customer == "" {
		return o, errNoOrder
	}
	return o, nil
}

// checkOut places an order for the caller's cart. If the order exists, it returns that instead.
func checkOut(ctx context.Context, r sharding.Router, id string, _ struct{}) (Order, error) {
	failure := buy(ctx, r, id)
	order, err := readOrder.Ask(ctx, r, id, struct{}{})
	if failure != nil && errors.Is(err, errNoOrder) {
		return order, failure
	}
	return order, err
}

// buy takes all items, empties the cart and places the order in one transaction.
func buy(ctx context.Context, r sharding.Router, id string) error {
	caller := api.CallerOf(ctx)
	cartID := caller.Scope(ownID(caller, ""))
	cart, err := readCart.Ask(ctx, r, cartID, struct{}{})
	if err != nil {
		return err
	}
	if len(cart.Items) == 0 {
		return errEmptyCart
	}

	order := Order{Tenant: caller.Tenant, Customer: caller.User, Items: cart.Items}
	steps := []sharding.Step{emptyCart.On(cartID, cart, nil)}
	for _, sku := range slices.Sorted(maps.Keys(cart.Items)) {
		stock, err := readStock.Ask(ctx, r, caller.Scope(sku), struct{}{})
		if err != nil {
			return err
		}
		order.Total += stock.Price * cart.Items[sku]
		steps = append(steps, take.On(caller.Scope(sku), Share{id, cart.Items[sku], stock.Price}, nil))
	}
	return persistence.Transact(ctx, r, append(steps, place.On(id, order, nil))...)
}
