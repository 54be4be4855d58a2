package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Each delivery adds its items once, and each order takes its items once.
func TestCheckoutKeepsTotal(t *testing.T) {
	const customers = 20
	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{stocks, carts, orders}, Handler: checkoutRoute}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for i := range customers {
			for _, sku := range []string{"mug", "cup"} {
				faulttest.Must(putInCart.Ask(c.Context(), c, fmt.Sprintf("a/%d/", i), Item{sku, 2}))
			}
		}

		faulttest.Send(c, customers, func(ctx context.Context, id string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			for _, sku := range []string{"mug", "cup"} {
				if err := receive(ctx, c, faulttest.Must(json.Marshal(Delivery{id, "a", sku, 7, 100}))); err != nil {
					return err
				}
			}

			req := faulttest.Must(http.NewRequestWithContext(ctx, http.MethodPut, "http://localhost/orders/"+id, nil))
			if len(id) == 1 { // the checkout must also be safe without a key
				req.Header.Set("Idempotency-Key", id)
			}
			resp, err := c.Client().Do(req)
			if err != nil {
				return err
			}
			if resp.StatusCode != http.StatusOK {
				err = errors.New(resp.Status)
			}
			return errors.Join(err, resp.Body.Close())
		})

		for _, id := range []string{"a/mug", "a/cup"} {
			if got := faulttest.Must(readStock.Ask(c.Context(), c, id, struct{}{})).Free; got != 5*customers {
				c.Errorf("%s: got %d, want %d", id, got, 5*customers)
			}
		}
	})
}

// checkoutRoute serves checkOut for the customer who has the order's name.
func checkoutRoute(n *holdfast.Node) http.Handler {
	m := api.New(n)
	m.Caller = func(r *http.Request) (api.Caller, error) {
		return api.Caller{Tenant: "a", User: path.Base(r.URL.Path)}, nil
	}
	api.HandleFunc(m, "PUT /orders/{id}", checkOut)
	return m
}
