package protocol

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// More likely, the leader does not receive the releases.
func TestStuckMovesRevokeAtMostHalfOfMembers(t *testing.T) {
	b := newBench(t, "a", "b", "c", "d", "e")
	var moves []placement.Op
	for shard := 1; shard < 5; shard++ { // all but that of a
		key := placement.Key{Type: "account", Shard: shard}
		row, _ := b.facts.Table.Shards.Get(key)
		moves = append(moves, placement.Op{Kind: placement.BeginMove, Key: key, Node: "a", Epoch: row.Epoch})
	}

	if _, err := b.facts.Table.Apply(b.facts.Table.Index+1, table.Place{Ops: moves}); err != nil {
		t.Fatal(err)
	}
	moved := b.facts.Now
	b.facts.Applied = func(uint64) time.Time { return moved }
	b.leader()
	b.renew("a", "b", "c", "d", "e")
	revoked := map[member.NodeID]bool{}
	for _, d := range of[Decided](b.pass(2 * time.Second)) {
		if d.What == MoveStuck {
			revoked[d.About[0].ID] = true
		}
	}

	if len(revoked) != 2 {
		t.Errorf("got the sessions of %v revoked, want two of five", revoked)
	}
}
