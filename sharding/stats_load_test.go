package sharding_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestLoadsDescribeHostedShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(4)
		w := newWorld(t, 2, nil, typ)
		ctx := within(t, time.Minute)
		calls, ids := map[int]uint64{}, map[int]int{}
		for i := range 20 {
			id := fmt.Sprint(i)
			shard := sharding.ShardOf(id, 4)
			ids[shard]++
			for range i + 1 {
				calls[shard]++
				shardtest.MustAsk(ctx, t, add, w.Nodes[i%2], id, 1)
			}
		}

		seen := 0
		for n, node := range w.Nodes {
			for key, got := range node.Loads() {
				seen++
				want := sharding.ShardLoad{Calls: calls[key.Shard], Entities: ids[key.Shard], Epoch: w.Row(key).Epoch}
				if got != want || key.Shard%2 != n {
					t.Errorf("%s on node %d: got %+v, want %+v on node %d", key, n, got, want, key.Shard%2)
				}
			}
		}

		if seen != 4 {
			t.Errorf("got the loads of %d shards, want 4", seen)
		}
		key := placement.Key{Type: "counter", Shard: 0}
		w.Move(key, w.Nodes[1])
		<-w.Nodes[0].Stops
		if got, ok := w.Nodes[0].Loads()[key]; ok {
			t.Errorf("got %+v for a shard that has left, want none", got)
		}
	})
}

func TestSortedLoadsIncludeDormantShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(8)
		n := newWorld(t, 1, nil, typ).Nodes[0]
		shardtest.MustAsk(within(t, time.Minute), t, add, n, "x", 1)
		shardtest.Elapse(time.Second)
		var keys []placement.Key
		for key := range n.SortedLoads() {
			keys = append(keys, key)
		}
		if len(keys) != 8 || !slices.IsSortedFunc(keys, placement.CompareKeys) {
			t.Errorf("got %v, want all 8 shards in order", keys)
		}
	})
}
