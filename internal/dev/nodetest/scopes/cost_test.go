//go:build !race

package scopes_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// byGo selects the limit for this version of Go. The encoding/json of Go 1.27 allocates more.
func byGo(go126, go127 int64) int64 {
	if jsontype.V2 {
		return go127
	}
	return go126
}

// Passing the scope on must not add allocations to a call. The race detector would add its own.
func TestAllocationsPerCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vaults, desks := sharding.NewType[int]("vault"), sharding.NewType[int]("desk")
		vaults.Shards, desks.Shards = 1, 1
		peek := sharding.Query(vaults, "peek", func(n, _ int) (int, error) { return n, nil })
		nested := sharding.HandleContext(desks, "nested", func(ctx context.Context, id string, _ *int, _ int) (int, error) {
			return peek.Ask(ctx, sharding.RouterOf(ctx), id, 0)
		})
		carried := sharding.HandleContext(desks, "carried", func(ctx context.Context, id string, _ *int, _ int) (int, error) {
			return peek.Ask(context.Background(), sharding.RouterOf(ctx), id, 0) //nolint:contextcheck // the router adds the scope
		})
		w := shardtest.Empty(t)
		for range 2 {
			w.Start(shardtest.Setup{Entities: []sharding.Entity{vaults, desks}, Configure: func(c *sharding.Config) { c.StrictTenants = true }})
		}

		w.Place()
		commands := 1000
		for _, tt := range []struct {
			name   string
			method sharding.Method[int, int]
			node   int
			withID bool
			limit  int64
		}{
			{"local", peek, 0, false, 1},
			{"forwarded", peek, 1, false, byGo(21, 24)}, // includes the allocations of the in-memory connection
			{"nested", nested, 0, false, 12},
			{"nested with a command ID", nested, 0, true, byGo(21, 22)},
			{"unrelated context", carried, 0, false, 6},
			{"unrelated context with a command ID", carried, 0, true, byGo(17, 18)},
		} {
			got := testing.AllocsPerRun(1000, func() {
				ctx := t.Context()
				commands++
				if tt.withID {
					ctx = sharding.CommandID(ctx, strconv.Itoa(commands))
				}
				if _, err := tt.method.Ask(ctx, w.Nodes[tt.node], "acme/1", 0); err != nil {
					t.Fatal(err)
				}
			})
			if int64(got) > tt.limit {
				t.Errorf("%s: got %v allocations, want at most %v", tt.name, got, tt.limit)
			}
		}
	})
}
