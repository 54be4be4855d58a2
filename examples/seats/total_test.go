//go:build system

package main

import (
	"context"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A purchase keeps its charge and its seat if and only if the customer gets the ticket.
func TestPurchaseKeepsTotal(t *testing.T) {
	const seats = 1000
	b := &bank{fails: 2}
	useBank(t, b)

	cfg := holdfasttest.Config{Runs: 2, StrictRetries: true, Entities: []sharding.Entity{shows, customers, purchases}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		b.reset()
		faulttest.Must(openShow.Ask(c.Context(), c, "s", Concert{"Hamlet", 100, seats}))
		faulttest.Must(register.Ask(c.Context(), c, "ann", Person{"Ann", "ann@example.com"}))
		ids := faulttest.CancelAtEachStep(c, purchases, func(ctx context.Context, id string) (string, error) {
			return id, purchases.Start(ctx, c, id, Order{Customer: "ann", Show: "s", Count: 1})
		})

		sold := 0
		for _, id := range ids {
			ticket, err := purchases.Wait(c.Context(), c, id)
			sold += len(ticket.Seats)
			if charges := b.charges(id); charges != len(ticket.Seats) {
				c.Errorf("%s: got %d charges for %v, %v", id, charges, ticket, err)
			}
		}

		free := faulttest.Must(describe.Ask(c.Context(), c, "s", struct{}{})).Free
		tickets := faulttest.Must(readCustomer.Ask(c.Context(), c, "ann", struct{}{})).Tickets
		if free+sold != seats || len(tickets) != sold || sold == 0 {
			c.Errorf("got %d free seats and %d tickets after %d sales", free, len(tickets), sold)
		}
	})
}
