package holdfasttest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A service without tenants may have slashes in its IDs. Its in-memory entities start while the store is unavailable.
func TestSlashIDsDuringStoreOutage(t *testing.T) {
	rooms := sharding.NewType[int]("room")
	join := sharding.Handle(rooms, "join", func(n *int, _ struct{}) (int, error) { *n++; return *n, nil })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{rooms}}, func(c *holdfasttest.Cluster) {
		c.StoreDown(40 * time.Second)
		for i := range 10 {
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			_, err := join.Ask(ctx, c, fmt.Sprint("europe/", i), struct{}{})
			cancel()
			if err != nil {
				c.Fatal(err)
			}
		}
	})
}
