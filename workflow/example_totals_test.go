//go:build system

package workflow_test

import (
	"context"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestTransferExampleKeepsTotal(t *testing.T) {
	cfg := holdfasttest.Config{Runs: 2, Entities: []sharding.Entity{purses, transfers}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Must(pay.Ask(c.Context(), c, "anna", 1000))
		faulttest.CancelAtEachStep(c, transfers, func(ctx context.Context, id string) (string, error) {
			return id, transfers.Start(ctx, c, id, Transfer{"anna", "ben", 1})
		})

		anna, ben := faulttest.Must(pay.Ask(c.Context(), c, "anna", 0)), faulttest.Must(pay.Ask(c.Context(), c, "ben", 0))
		if anna+ben != 1000 || ben == 0 {
			c.Errorf("got %d and %d coins, want a total of 1000 after some transfers", anna, ben)
		}
	})
}

// Exactly the finished jobs stay charged.
func TestLongStepsGuideKeepsTotal(t *testing.T) {
	for _, video := range []string{"good", "corrupt"} {
		cfg := holdfasttest.Config{Runs: 2, Entities: []sharding.Entity{credits, jobs}}
		holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
			ids := faulttest.CancelAtEachStep(c, jobs, func(ctx context.Context, id string) (string, error) {
				return id, order(ctx, c, id, Job{"anna", video, 1})
			})

			want := 0
			for _, id := range ids {
				if done, _ := jobs.Wait(c.Context(), c, id); done {
					want -= price
				}
			}
			if got := faulttest.Must(debit.Ask(c.Context(), c, "anna", 0)); got != want {
				c.Errorf("%s: got %d credits, want %d", video, got, want)
			}
		})
	}
}
