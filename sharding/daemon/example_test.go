package daemon_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// This singleton works in the background and reports its progress.
func ExampleSingleton() {
	var rounds atomic.Int64
	report := daemon.Singleton(daemon.Config{
		Name: "report",
		Run: func(ctx context.Context, p daemon.Process) error {
			tick := time.NewTicker(time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-ctx.Done():
					return nil // save unfinished work within StopTimeout
				case <-tick.C:
				}
				if p.Valid() { // check just before an external side effect
					rounds.Add(1)
				}
			}
		},
	})
	progress := daemon.Handle(report, "progress", func(context.Context, daemon.Process, struct{}) (int64, error) {
		return rounds.Load(), nil
	})

	ctx := context.Background()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "reports", Entities: []sharding.Entity{report},
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}

	for {
		n, err := progress.Ask(ctx, node, report.ID(0), struct{}{}) // from any node
		if err != nil {
			fmt.Println(err)
			break
		}
		if n > 0 {
			fmt.Println("it works")
			break
		}
	}

	fmt.Println(node.Shutdown(ctx))
	// Output:
	// it works
	// <nil>
}

// Four workers, each with its share of the customers.
func ExampleNew() {
	invoices := daemon.New(daemon.Config{
		Name: "invoices", Count: 4,
		Run: func(ctx context.Context, p daemon.Process) error {
			for customer := range 12 {
				if customer%p.Count == p.Index && p.Valid() {
					invoice(customer, p)
				}
			}
			<-ctx.Done()
			return nil
		},
	})
	fmt.Println(invoices.Definition().Shards, "processes")
	// Output: 4 processes
}

// invoice writes to a customer; the receiver rejects a generation and epoch
// lower than the highest it has seen.
func invoice(int, daemon.Process) {}
