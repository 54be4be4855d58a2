package expiry_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// The simulated store has no bulk reads, so the scan loads each erased entity. It must not pause for them.
func TestReminderScanWithoutBulkReads(t *testing.T) {
	const erased = 4000
	apply := func(_, open bool) bool { return open }
	old, next := persistence.NewType("door", apply), persistence.NewType("door", apply)
	isOpen := func(open bool) bool { return open }
	open := persistence.Handle(old, "open", func(bool, struct{}) ([]bool, error) { return []bool{true}, nil }, isOpen)
	erase := persistence.Erase(old, "erase", func(bool, struct{}) ([]bool, error) { return nil, nil }, isOpen)
	var fired atomic.Bool
	persistence.Remind(next, func(open bool) []persistence.Reminder {
		if !open {
			return nil
		}
		return []persistence.Reminder{{Name: "close", Due: time.Unix(1, 0)}}
	}, func(context.Context, persistence.Result[bool], persistence.Reminder) ([]bool, error) {
		fired.Store(true)
		return []bool{false}, nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{old}}, func(c *holdfasttest.Cluster) {
		fired.Store(false)
		for _, id := range append(names("erased", erased), "remaining") {
			_, err := open.Ask(c.Context(), c.Node(0), id, struct{}{})
			if err == nil && id != "remaining" {
				_, err = erase.Ask(c.Context(), c.Node(0), id, struct{}{})
			}
			if err != nil {
				c.Fatal(err)
			}
		}

		c.Replace(0, next)
		// The scan starts after 30 s, and a load takes about 3 ms.
		const limit = 30*time.Second + erased*4500*time.Microsecond
		pass(limit)
		if !fired.Load() {
			c.Errorf("the reminder has not fired %v after the release", limit)
		}
	})
}
