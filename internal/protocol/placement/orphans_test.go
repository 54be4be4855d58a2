package placement_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// A returning node gets only the shards that it has lost, whatever their load or age.
func TestReturningNodeGetsLostShards(t *testing.T) {
	const shards, lostAt = 30, 100

	for name, tt := range map[string]struct {
		strategy           allocation.Strategy
		fresh              bool
		lostLoad, keptLoad float64
	}{
		"idle":           {},
		"new cluster":    {fresh: true},
		"least shard":    {strategy: allocation.LeastShard{}},
		"even load":      {lostLoad: 100, keptLoad: 100},
		"busier orphans": {lostLoad: 130, keptLoad: 100},
		"busy survivors": {keptLoad: 100},
	} {
		t.Run(name, func(t *testing.T) {
			tab, index := table(t, strings.Repeat("a b c ", shards/3)), uint64(lostAt)
			wasLost := func(shard int) bool { return shard%3 == 2 }
			in := placement.Input{
				Table: tab, Members: ups("ab"), Strategy: func(string) allocation.Strategy { return tt.strategy },
				Young: func(epoch uint64) bool { return epoch >= lostAt }, Fresh: func(uint64) bool { return tt.fresh },
			}
			settle := func() {
				for range shards {
					ops := placement.Plan(in, placement.Policy{}).Ops
					for _, c := range tab.Rows() {
						if c.Row.State == placement.Moving {
							ops = append(ops, placement.Op{Kind: placement.Release, Key: c.Key, Epoch: c.Row.Epoch})
						}
					}
					index++
					tab.Apply(index, ops, all)
				}
			}

			tab.Drop(index, "c")
			settle()

			in.Members, in.Loads = ups("abc"), &placement.Loads{}
			var loads []placement.ShardLoad
			for _, c := range tab.Rows() {
				load := tt.keptLoad
				if wasLost(c.Shard) {
					load = tt.lostLoad
				}
				loads = append(loads, placement.ShardLoad{Key: c.Key, Load: load})
			}

			for _, node := range []member.NodeID{"a", "b"} {
				in.Loads.Report(tab, placement.LoadReport{Node: node, Shards: loads})
			}
			settle()

			for shard, row := range tab.Shards("t") {
				if (row.Owner == "c" && !wasLost(shard)) || tab.Owned("c") < shards/3-1 {
					t.Fatalf("got %s, want every third shard on c", draw(tab, "t"))
				}
			}
		})
	}
}
