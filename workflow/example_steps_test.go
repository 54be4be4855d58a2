package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// startLocalNode starts a one-node cluster with an in-memory store.
func startLocalNode(ctx context.Context, types ...sharding.Entity) (node *holdfast.Node, stop func()) {
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "example", Entities: types, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		log.Fatal(err)
	}
	return node, func() {
		if err := node.Shutdown(ctx); err != nil {
			log.Fatal(err)
		}
	}
}

// A failed Step is retried with the same idempotency key, so a payment provider can detect the duplicate.
func ExampleStep() {
	charges := map[string]int{} // the provider's records, by idempotency key
	checkout := workflow.New("checkout", func(ctx context.Context, w *workflow.Run, cents int) (string, error) {
		return workflow.Step(ctx, w, "charge", func(ctx context.Context) (string, error) {
			charges[sharding.Key(ctx)] = cents
			if workflow.Attempt(ctx) == 1 {
				return "", errors.New("the response was lost")
			}
			return fmt.Sprintf("%d attempts, %d charge", workflow.Attempt(ctx), len(charges)), nil
		})
	})

	ctx := context.Background()
	node, stop := startLocalNode(ctx, checkout)
	defer stop()
	fmt.Println(checkout.Run(ctx, node, "order-7", 1999))
	// Output: 2 attempts, 1 charge <nil>
}

// When the last attempt fails, the workflow compensates by refunding the payment.
func ExampleGiveUpAfter() {
	purchase := workflow.New("purchase", func(ctx context.Context, w *workflow.Run, buyer string) (string, error) {
		if _, err := pay.Ask(ctx, w, buyer, -3); err != nil {
			return "", err
		}
		// A lost image can be discarded. A payment or a shipment could not, so its step must not give up.
		image, err := workflow.Step(ctx, w, "render", func(context.Context) (string, error) {
			return "", errors.New("the renderer is unavailable")
		}, workflow.GiveUpAfter(2))
		if err != nil {
			// Always lets the refund run even if the workflow has been canceled.
			balance, err := pay.Ask(w.Always(ctx), w, buyer, 3)
			return fmt.Sprintf("refunded, balance %d", balance), err
		}
		return image, nil
	})

	ctx := context.Background()
	node, stop := startLocalNode(ctx, purses, purchase)
	defer stop()
	fmt.Println(pay.Ask(ctx, node, "anna", 5))
	fmt.Println(purchase.Run(ctx, node, "order-7", "anna"))
	// Output:
	// 5 <nil>
	// refunded, balance 5 <nil>
}

// A workflow waits up to three days for an approval.
func ExampleSignal() {
	approval := workflow.Signal[string]("approval")
	expense := workflow.New("expense", func(ctx context.Context, w *workflow.Run, item string) (string, error) {
		manager, err := approval.Receive(ctx, w, 72*time.Hour)
		if err != nil {
			return "", err // ErrTimeout if no approval arrived
		}
		return manager + " approved the " + item, nil
	})

	ctx := context.Background()
	node, stop := startLocalNode(ctx, expense)
	defer stop()
	fmt.Println(expense.Start(ctx, node, "expense-1", "laptop"))
	fmt.Println(approval.Send(ctx, node, expense, "expense-1", "Anna"))
	fmt.Println(expense.Wait(ctx, node, "expense-1"))
	// Output:
	// <nil>
	// <nil>
	// Anna approved the laptop <nil>
}

// Each branch uses its own ctx and w. Reusing the names hides the parent's variables.
func ExampleGo() {
	payout := workflow.New("payout", func(ctx context.Context, w *workflow.Run, people []string) ([]int, error) {
		var branches []*workflow.Future[int]
		for _, person := range people {
			branches = append(branches, workflow.Go(ctx, w, person, func(ctx context.Context, w *workflow.Run) (int, error) {
				return pay.Ask(ctx, w, person, 10)
			}))
		}
		var balances []int
		for _, branch := range branches {
			balance, err := branch.Get(ctx)
			if err != nil {
				return nil, err
			}
			balances = append(balances, balance)
		}
		return balances, nil
	})

	ctx := context.Background()
	node, stop := startLocalNode(ctx, purses, payout)
	defer stop()
	fmt.Println(payout.Run(ctx, node, "december", []string{"anna", "ben"}))
	// Output: [10 10] <nil>
}

// Cancel interrupts a sleep, and the function decides what to return.
func ExampleType_Cancel() {
	trial := workflow.New("trial", func(ctx context.Context, w *workflow.Run, days int) (string, error) {
		err := w.Sleep(ctx, time.Duration(days)*24*time.Hour)
		if errors.Is(err, workflow.ErrCancelled) {
			return "canceled early", nil
		}
		return "expired", err
	})

	ctx := context.Background()
	node, stop := startLocalNode(ctx, trial)
	defer stop()
	fmt.Println(trial.Start(ctx, node, "anna", 30))
	fmt.Println(trial.Cancel(ctx, node, "anna", "account closed"))
	fmt.Println(trial.Wait(ctx, node, "anna"))
	// Output:
	// <nil>
	// <nil>
	// canceled early <nil>
}
