// Reports is a service that prints each command that AfterCall reports as a success.
package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

func printSuccess(_ context.Context, c sharding.FinishedCall) {
	if c.Err == nil && !c.ReadOnly {
		fmt.Printf("succeeded %s/%v\n", c.ID, c.Request) //nolint:forbidigo // unbuffered, so that it survives a crash
	}
}

func main() {
	ledgers := persistence.NewType("ledger", func(numbers []int, n int) []int { return append(numbers, n) })
	ledgers.Shards = 30
	list := persistence.Query(ledgers, "list", func(numbers []int, _ struct{}) ([]int, error) { return numbers, nil })
	book := persistence.Handle(ledgers, "book", func(_ []int, n int) ([]int, error) {
		if n < 0 {
			return nil, sharding.Reject("negative")
		}
		return []int{n}, nil
	}, func([]int) int { return 0 })

	// bookAll books a number in each of the given ledgers.
	bookAll := func(ctx context.Context, r sharding.Router, _ string, numbers map[string]int) (int, error) {
		var steps []sharding.Step
		for _, id := range slices.Sorted(maps.Keys(numbers)) {
			n := numbers[id]
			if len(numbers) == 1 {
				return book.Ask(ctx, r, id, n)
			}
			steps = append(steps, book.On(id, n, nil))
		}
		return 0, persistence.Transact(ctx, r, steps...)
	}

	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.HandleFunc(m, "POST /book/{id}", bookAll)
		api.Handle(m, "POST /list/{id}", list)
		return m
	}
	app.Main(holdfast.Config{
		Cluster: "reports", Entities: []sharding.Entity{ledgers}, HTTP: &holdfast.HTTP{Handler: routes},
		AfterCall: printSuccess,
	}, nil)
}
