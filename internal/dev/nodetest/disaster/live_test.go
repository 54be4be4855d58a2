package disaster_test

import (
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/sharding"
)

// Restored and Hold change nothing in the store of a running cluster, even while it replaces its leader.
func TestRestoredOnLiveStore(t *testing.T) {
	counters := persistence.NewState[int]("counter")
	add := persistence.Update(counters, "add", func(s, n int) (int, error) { return s + n, nil }, func(s int) int { return s })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{counters}}, func(c *holdfasttest.Cluster) {
		store, _ := journal.As[journal.Journal](c.Journal())
		held := archive.Hold(c.Context(), store)
		c.Kill(0)
		if _, err := archive.Restored(c.Context(), store); !errors.Is(err, archive.ErrAlive) || !errors.Is(held, archive.ErrAlive) {
			c.Errorf("got %v from Restored and %v from Hold, want ErrAlive", err, held)
		}
		for _, name := range []string{mark.LossRow, mark.MoveRow} {
			if row, err := store.ReadClaim(c.Context(), name); err != nil || row.Version != 0 {
				c.Errorf("row %s: got %+v, %v, want none", name, row, err)
			}
		}
		c.Heal()
		if _, err := add.Ask(c.Context(), c, "1", 1); err != nil {
			c.Error(err)
		}
	})
}
