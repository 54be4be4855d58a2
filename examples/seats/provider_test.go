package main

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Neither a charge nor a refund is abandoned before the provider has confirmed or declined it.
func TestPurchaseWithTroubledProvider(t *testing.T) {
	flags.Provider = "https://provider.test"
	t.Cleanup(func() { flags.Provider = "" })

	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{shows, customers, purchases}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		ctx, order := c.Context(), Order{Customer: "ann", Show: "s", Count: 1}
		faulttest.Must(openShow.Ask(ctx, c, "s", Concert{"Hamlet", 100, 50}))
		faulttest.Must(register.Ask(ctx, c, "ann", Person{"Ann", "ann@example.com"}))

		for i, trouble := range faulttest.Troubles() {
			p := &faulttest.Provider{Trouble: trouble, Success: `{"state":"paid"}`}
			c.Serve(flags.Provider, p)
			id := fmt.Sprint("kept-", i)
			_, err := purchases.Run(ctx, c, id, order)
			if charges, refunds := p.Count("/charges/"+id), p.Count("/refunds/"+id); err != nil || charges != 1 || refunds != 0 {
				c.Errorf("%s: got %v, %d charges and %d refunds, want only a charge", trouble.Name, err, charges, refunds)
			}

			id = fmt.Sprint("canceled-", i)
			faulttest.Must(id, purchases.Start(ctx, c, id, order))
			time.Sleep(time.Second)
			faulttest.Must(id, purchases.Cancel(ctx, c, id, "test"))
			time.Sleep(time.Second)
			if p.Count("/refunds/"+id) > 0 {
				c.Errorf("%s: the refund has overtaken the charge", trouble.Name)
			}

			_, err = purchases.Wait(ctx, c, id)
			failed := faulttest.Must(purchases.Status(ctx, c, id)).NotUndone
			if !errors.Is(err, workflow.ErrCancelled) || p.Count("/refunds/"+id) != 1 || len(failed) > 0 {
				c.Errorf("%s: got %v and the failed compensations %v, want one refund", trouble.Name, err, failed)
			}
		}

		p := &faulttest.Provider{Trouble: faulttest.Trouble{Status: http.StatusPaymentRequired}}
		c.Serve(flags.Provider, p)
		if _, err := purchases.Run(ctx, c, "poor", order); !errors.Is(err, errDeclined) || p.Count("/refunds/poor") > 0 {
			c.Errorf("got %v, want errDeclined without a refund", err)
		}
		if got, want := faulttest.Must(describe.Ask(ctx, c, "s", struct{}{})).Free, 50-len(faulttest.Troubles()); got != want {
			c.Errorf("got %d free seats, want %d", got, want)
		}
	})
}
