package sharding_test

import (
	"context"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestEntityCallsThroughOwnNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		counters, add := counterType(6)
		var through []sharding.Router
		relays := sharding.NewType[struct{}]("relay")
		relays.Shards = 2
		relay := sharding.HandleContext(relays, "relay", func(ctx context.Context, id string, _ *struct{}, n int) (int, error) {
			through = append(through, sharding.RouterOf(ctx))
			return add.Ask(ctx, sharding.RouterOf(ctx), id, n)
		})
		w := newWorld(t, 2, nil, counters, relays)
		for i, id := range []string{"a", "b", "c", "d"} {
			if got, err := relay.Ask(within(t, time.Minute), w.Nodes[0], id, 7); err != nil || got != 7 {
				t.Errorf("relay to %s: got %d, %v, want 7", id, got, err)
			}
			owner := w.Nodes[sharding.ShardOf(id, 2)].Regions
			if through[i] != sharding.Router(owner) {
				t.Errorf("relay to %s: got the router %p, want the owner's, %p", id, through[i], owner)
			}
		}
	})
}

func TestForeignContextHasNoRouter(t *testing.T) {
	_, add := counterType(1)
	_, err := add.Ask(t.Context(), sharding.RouterOf(t.Context()), "a", 1)
	wantCode(t, err, sharding.Unavailable)
	wantCode(t, add.Tell(t.Context(), sharding.RouterOf(t.Context()), "a", 1), sharding.Unavailable)
}
