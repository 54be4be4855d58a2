package persistence_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// A device that is watched from when it was registered, whatever restarts.
func ExampleBindMemory() {
	devices := sharding.NewType[int]("device")
	devices.Remember = true
	register := sharding.Handle(devices, "register", func(seen *int, _ struct{}) (int, error) {
		*seen++
		return *seen, nil
	})

	store := memory.New() // one that survives the program in earnest
	ctx := context.Background()
	start := func(store journal.Journal) *holdfast.Node {
		node, err := holdfast.Start(ctx, holdfast.Config{
			Cluster: "devices", Entities: []sharding.Entity{devices}, Journal: store, // binds the type
			Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			panic(err)
		}
		return node
	}
	node := start(store)
	_, err := register.Ask(ctx, node, "meter-7", struct{}{})
	fmt.Println(err, node.Shutdown(ctx))

	node = start(store) // everything was down, and nobody calls
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for node.Stats()["device"].Entities == 0 {
		<-tick.C
	}

	fmt.Println(node.Stats()["device"].Entities, "device in memory")
	fmt.Println(node.Shutdown(ctx))
	// Output:
	// <nil> <nil>
	// 1 device in memory
	// <nil>
}
