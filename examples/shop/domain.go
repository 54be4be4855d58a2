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
	return placedOrder(ctx, r, id, buy(ctx, r, id))
}

// placedOrder reads the order after an attempt to place it. It returns failure if the order does not exist.
func placedOrder(ctx context.Context, r sharding.Router, id string, failure error) (Order, error) {
	order, err := readOrder.Ask(ctx, r, id, struct{}{})
	if failure != nil && errors.Is(err, errNoOrder) {
		return order, failure
	}
	return order, err
}

// A basket is a cart with the current price of each item.
type basket struct {
	Cart   Cart
	Prices map[string]int
}

// buy takes all items, empties the cart and places the order in one transaction. Its steps reject it if the
// cart or a price has changed since it was read.
func buy(ctx context.Context, r sharding.Router, id string) error {
	// The transaction changes what is read here, so a retry must get the earlier result.
	b, err := sharding.Record(ctx, "basket", func(ctx context.Context) (basket, error) { return readBasket(ctx, r) })
	if err != nil {
		return err
	}
	return persistence.Transact(ctx, r, b.steps(api.CallerOf(ctx), id)...)
}

func cartOf(c api.Caller) string { return c.Scope(ownID(c, "")) }

// readBasket reads the caller's cart and its prices. It rejects an empty cart.
func readBasket(ctx context.Context, r sharding.Router) (basket, error) {
	caller := api.CallerOf(ctx)
	cart, err := readCart.Ask(ctx, r, cartOf(caller), struct{}{})
	if err != nil {
		return basket{}, err
	}
	if len(cart.Items) == 0 {
		return basket{}, errEmptyCart
	}

	b := basket{cart, map[string]int{}}
	for sku := range cart.Items {
		stock, err := readStock.Ask(ctx, r, caller.Scope(sku), struct{}{})
		if err != nil {
			return basket{}, err
		}
		b.Prices[sku] = stock.Price
	}
	return b, nil
}

// steps returns the transaction that turns the basket into the order with the given ID.
func (b basket) steps(caller api.Caller, id string) []sharding.Step {
	order := Order{Tenant: caller.Tenant, Customer: caller.User, Items: b.Cart.Items}
	steps := []sharding.Step{emptyCart.On(cartOf(caller), b.Cart, nil)}
	for _, sku := range slices.Sorted(maps.Keys(order.Items)) {
		order.Total += b.Prices[sku] * order.Items[sku]
		steps = append(steps, take.On(caller.Scope(sku), Share{id, order.Items[sku], b.Prices[sku]}, nil))
	}
	return append(steps, place.On(id, order, nil))
}
