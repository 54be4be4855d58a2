package persistence_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The text of an erasable entity's rejection reaches the first caller, but no other entity records it.
// Other rejections are recorded in full.
func TestPassedOnRejectionOfErasableEntity(t *testing.T) {
	slowtest.Skip(t)
	errBlocked, errOwn := sharding.Reject("blocked"), sharding.Reject("own")
	none := func(string) int { return 0 }
	reject := func(string, int) ([]string, error) { return nil, fmt.Errorf("%w: details", errBlocked) }

	people, shops := persistence.NewState[string]("person"), persistence.NewState[string]("shop")
	orders := persistence.NewState[string]("order")
	persistence.Erase(people, "erase", func(string, int) ([]string, error) { return nil, nil }, none)
	personQuery := persistence.Query(people, "query", func(string, int) (int, error) { return 0, fmt.Errorf("%w: details", errBlocked) })
	personCommand, shopCommand := persistence.Handle(people, "command", reject, none), persistence.Handle(shops, "command", reject, none)

	var place sharding.Method[string, int]
	place = persistence.HandleResult(orders, "place", func(
		ctx context.Context, _ persistence.Result[string], via string,
	) (_ []string, err error) {
		switch r := sharding.RouterOf(ctx); via {
		case "query":
			_, err = personQuery.Ask(ctx, r, "1", 0)
		case "command":
			_, err = personCommand.Ask(ctx, r, "1", 0)
		case "transaction":
			err = persistence.Transact(ctx, r, personCommand.On("1", 0, nil))
		case "another order":
			_, err = place.Ask(ctx, r, "inner", "command")
		case "shop":
			_, err = shopCommand.Ask(ctx, r, "1", 0)
		case "own rejection":
			if _, err = personQuery.Ask(ctx, r, "1", 0); err != nil {
				err = fmt.Errorf("%w: details", errOwn)
			}
		}
		return nil, err
	}, func(persistence.Result[string]) int { return 0 })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{people, shops, orders}}, func(c *holdfasttest.Cluster) {
		for via, recorded := range map[string]bool{
			"query": false, "command": false, "transaction": false, "another order": false, "shop": true, "own rejection": true,
		} {
			for attempt, want := range []bool{true, recorded} {
				_, err := place.Ask(sharding.CommandID(c.Context(), via), c.Node(0), via, via)
				if sharding.CodeOf(err) != sharding.Rejected || strings.Contains(err.Error(), "details") != want {
					c.Errorf("%s, attempt %d: got %v, want a rejection with details: %t", via, attempt+1, err, want)
				}
			}
		}
	})
}
