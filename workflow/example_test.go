package workflow_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	Purse    struct{ Coins int }
	Paid     struct{ Coins int }
	Transfer struct {
		From, To string
		Coins    int
	}
)

var ErrTooFew = sharding.Reject("too-few-coins")

func (p Purse) Apply(e Paid) Purse { return Purse{p.Coins + e.Coins} }
func (p Purse) Content() int       { return p.Coins }
func (p Purse) Pay(coins int) ([]Paid, error) {
	if p.Coins+coins < 0 {
		return nil, ErrTooFew
	}
	return []Paid{{coins}}, nil
}

var (
	purses = persistence.NewType("purse", Purse.Apply)
	pay    = persistence.Handle(purses, "pay", Purse.Pay, Purse.Content)
)

// Each call runs once. If the node crashes between the two, another node resumes the workflow.
var transfers = workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t Transfer) (int, error) {
	if _, err := pay.Ask(ctx, w, t.From, -t.Coins); err != nil {
		return 0, err // refused: nothing was taken
	}
	return pay.Ask(context.WithoutCancel(ctx), w, t.To, t.Coins) // a cancellation here would lose the coins
})

func Example() {
	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "purses", Entities: []sharding.Entity{purses, transfers}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}

	fmt.Println(pay.Ask(ctx, node, "anna", 5))
	fmt.Println(transfers.Run(ctx, node, "order-7", Transfer{"anna", "ben", 3}))
	fmt.Println(transfers.Run(ctx, node, "order-7", Transfer{"anna", "ben", 3})) // a repeat gets the first result
	_, err = transfers.Run(ctx, node, "order-8", Transfer{"anna", "ben", 3})
	fmt.Println(err)
	fmt.Println(node.Shutdown(ctx))
	// Output:
	// 5 <nil>
	// 3 <nil>
	// 3 <nil>
	// sharding: transfer/order-8: rejected: too-few-coins
	// <nil>
}
