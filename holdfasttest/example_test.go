package holdfasttest_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// This test body checks that an acknowledged booking survives faults.
func ExampleRun() { //nolint:testableexamples // it needs a *testing.T; TestExampleRun runs it
	t := exampleT // in a test, its *testing.T parameter
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{concerts}}, func(c *holdfasttest.Cluster) {
		booked := make(chan error, 1)
		c.Go(func(ctx context.Context) {
			_, err := book.Ask(sharding.CommandID(ctx, "order-1"), c, "tonight", Booked{Seat: 1, Customer: 7})
			booked <- err
		})
		c.Kill(0)
		c.Cut(1, 2)
		c.Hurt(10 * time.Second)
		c.Heal()

		if err := <-booked; err != nil {
			return // the booking may or may not have been made
		}
		seats, err := plan.Ask(c.Context(), c, "tonight", struct{}{})
		if err != nil || seats[1] != 7 {
			c.Errorf("got %v, %v, want seat 1 sold to customer 7", seats, err)
		}
	})
}

// exampleT lets TestExampleRun run the example, which needs a *testing.T.
var exampleT *testing.T

func TestExampleRun(t *testing.T) {
	slowtest.Skip(t)
	exampleT = t
	ExampleRun()
}
