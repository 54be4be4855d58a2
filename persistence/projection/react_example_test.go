package projection_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// When an order is paid, a reaction reserves its item.
func ExampleReact() {
	type Paid struct{ Item string }
	orders := persistence.NewType("order", func(bool, Paid) bool { return true })
	pay := persistence.Handle(orders, "pay", func(_ bool, p Paid) ([]Paid, error) { return []Paid{p}, nil }, func(paid bool) bool { return paid })
	items := persistence.NewType("item", func(reserved int, _ string) int { return reserved + 1 })
	reserve := persistence.Handle(items, "reserve", func(_ int, order string) ([]string, error) { return []string{order}, nil }, func(reserved int) int { return reserved })

	done := make(chan int, 1)
	reserving := projection.React("reserving", orders, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[Paid]) error {
		reserved, err := reserve.Ask(ctx, r, e.Event.Item, e.Entity)
		if err == nil {
			done <- reserved
		}
		return err
	})

	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "shop", Entities: []sharding.Entity{orders, items, reserving}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := pay.Ask(ctx, node, "order-7", Paid{"mug"}); err != nil {
		log.Fatal(err)
	}

	fmt.Println("reserved:", <-done)
	if err := node.Shutdown(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: reserved: 1
}
