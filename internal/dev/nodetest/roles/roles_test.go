package roles_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sbr"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	nodes     = 7
	frontEnds = 4 // the first nodes
	backEnd   = "backend"
)

// newRooms returns a type that loses its state if it is restarted.
func newRooms() (*sharding.Type[int], sharding.Method[int, int]) {
	rooms := sharding.NewType[int]("room")
	rooms.Role, rooms.Shards = backEnd, 12
	return rooms, sharding.Handle(rooms, "enter", func(guests *int, n int) (int, error) {
		*guests += n
		return *guests, nil
	})
}

func setRole(node int, c *holdfast.Config) {
	c.SplitBrain.KnownRoles = []string{backEnd}
	if node >= frontEnds {
		c.Roles = []string{backEnd}
	}
}

// After a rolling update of the back ends, losing all front ends neither stops calls nor restarts an entity.
func TestBackEndsOutliveFrontEnds(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(2)
	for _, tt := range []struct {
		name, role string
		fault      func(c *holdfasttest.Cluster, front int)
	}{
		{"paused", "", func(c *holdfasttest.Cluster, front int) { c.Pause(front, 30*time.Second) }},
		{"partitioned", backEnd, func(c *holdfasttest.Cluster, front int) {
			for back := frontEnds; back < nodes; back++ {
				c.Cut(front, back)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			rooms, enter := newRooms()
			config := holdfasttest.Config{Runs: 1, Nodes: nodes, Entities: []sharding.Entity{rooms}}
			config.Configure = func(node int, c *holdfast.Config) {
				setRole(node, c)
				c.SplitBrain.Strategy = sbr.KeepMajority{Role: tt.role}
			}
			holdfasttest.Run(t, config, func(c *holdfasttest.Cluster) {
				for back := frontEnds; back < nodes; back++ {
					c.Replace(back)
				}
				time.Sleep(5 * time.Second)
				caller := c.Node(nodes - 1)
				for round := 1; round <= 20; round++ {
					ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
					for room := range 12 {
						if got, err := enter.Ask(ctx, caller, fmt.Sprint(room), 1); got != round {
							c.Fatalf("room %d: got %d guests, %v, want %d", room, got, err, round)
						}
					}
					cancel()
					if round == 1 {
						for front := range frontEnds {
							tt.fault(c, front)
						}
					}
					time.Sleep(time.Second)
				}
			})
		})
	}
}

func TestLowestAddressOnlyJoins(t *testing.T) {
	rooms, enter := newRooms()
	config := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{rooms}}
	config.Configure = func(node int, c *holdfast.Config) {
		c.Bootstrap.JoinOnly = node == 0
		if node > 0 {
			c.Roles = []string{backEnd}
		}
	}
	holdfasttest.Run(t, config, func(c *holdfasttest.Cluster) {
		if _, err := enter.Ask(c.Context(), c.Node(0), "lobby", 1); err != nil {
			c.Error(err)
		}
	})
}

func TestOnlyOneNodeHasStore(t *testing.T) {
	for want, stores := range map[string][2]journal.Journal{
		"set Config.Journal":      {memory.New(), nil},
		"same store on all nodes": {nil, memory.New()},
	} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			cfg := holdfast.Config{Cluster: "test", Journal: stores[0], Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler)}
			first, err := holdfast.Start(l.On(t.Context()), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer first.Shutdown(t.Context()) //nolint:errcheck // other tests check the shutdown
			cfg.Journal, cfg.Bootstrap.JoinOnly = stores[1], true
			cfg.Discovery, err = static.Parse(first.ManagementAddr())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := holdfast.Start(l.On(t.Context()), cfg); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		})
	}
}
