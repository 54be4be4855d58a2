package holdfasttest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/allocation"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// Load moves in-memory entities only if they keep their state, or if their type asks for it.
func TestSkewedLoadOfInMemoryType(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for name, tc := range slowtest.Sorted(map[string]struct {
		settings sharding.Settings
		moves    bool
	}{
		"default":  {sharding.Settings{}, false},
		"balanced": {sharding.Settings{Allocation: allocation.Balanced{}}, true},
		"transfer": {sharding.Settings{Handoff: sharding.HandoffTransfer}, true},
	}) {
		t.Run(name, func(t *testing.T) {
			sample.Select(t)
			rooms := sharding.NewType[int]("room")
			rooms.Settings = tc.settings
			enter := sharding.Handle(rooms, "enter", func(guests *int, n int) (int, error) { *guests += n; return *guests, nil })
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{rooms}}, func(c *holdfasttest.Cluster) {
				time.Sleep(30 * time.Second)
				node := c.Node(0)
				hosted := func() (ids []string) {
					for i := range 300 {
						if id := fmt.Sprint("room-", i); node.Owner("room", id) == node.Self().ID {
							ids = append(ids, id)
						}
					}
					return ids
				}
				before := hosted()
				for range 120 {
					for i := range 100 {
						if _, err := enter.Ask(c.Context(), node, before[i%4], 1); err != nil {
							c.Fatal(err)
						}
					}
					time.Sleep(time.Second)
				}

				if moved := fmt.Sprint(hosted()) != fmt.Sprint(before); moved != tc.moves {
					c.Errorf("got moved = %v, want %v", moved, tc.moves)
				}
			})
		})
	}
}

// A proxy calls a daemon without running it, and does not prevent a change of its Count.
func TestDaemonProxyOnFrontEnd(t *testing.T) {
	release := func(count int) (*daemon.Daemon, sharding.Method[int, string]) {
		d := daemon.New(daemon.Config{Name: "billing", Count: count})
		return d, daemon.Handle(d, "where", func(_ context.Context, p daemon.Process, _ int) (string, error) { return p.Node, nil })
	}
	v1, where1 := release(1)
	v2, where2 := release(3)
	configure := func(node int, c *holdfast.Config) {
		if node < 2 {
			c.Entities = []sharding.Entity{sharding.Proxy(c.Entities[0])}
		}
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{v1}, Configure: configure}, func(c *holdfasttest.Cluster) {
		check := func(where sharding.Method[int, string], id string) {
			if got, err := where.Ask(c.Context(), c.Node(0), id, 0); got != string(c.Node(2).Self().ID) {
				c.Errorf("process %s: got %q, %v, want node 2", id, got, err)
			}
		}
		check(where1, "0")
		for node := range 3 {
			c.Replace(node, v2)
		}
		check(where2, "2")
	})
}
