package once_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// A reaction's Tell is sent as an Ask, but must be reported like any other Tell that fails the tenant check.
func TestRejectedTellOfReactionIsReported(t *testing.T) {
	orders := persistence.NewType("order", func(sum, n int) int { return sum + n })
	place := persistence.Handle(orders, "place", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	forward := projection.React("forward", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, _ projection.Envelope[int]) error {
		_, _ = place.Ask(ctx, r, "globex/1", 1) // not counted
		_ = place.Tell(ctx, r, "globex/2", 1)
		return nil
	})
	strict := func(_ int, c *holdfast.Config) { c.StrictTenants = true }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{orders, forward}, Configure: strict}, func(c *holdfasttest.Cluster) {
		if _, err := place.Ask(c.Context(), c, "acme/1", 1); err != nil {
			c.Fatal(err)
		}
		time.Sleep(15 * time.Second)
		if got := c.Node(0).Stats()["order"].OtherTenantTells; got != 1 {
			c.Errorf("got %d rejected tells, want 1", got)
		}
		if got := c.Node(0).Problems(c.Context()).Problems; len(got) != 1 || got[0].Kind != problems.TellOutsideTenant {
			c.Errorf("got problems %v, want %s", got, problems.TellOutsideTenant)
		}
	})
}
