package app

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
)

func TestShardOwnersAfterExit(t *testing.T) {
	died := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	n := newShardOwners()
	generation := uint64(1)
	tell := func(index uint64, after time.Duration, owners ...member.NodeID) {
		e := httpapi.Event{Type: httpapi.ShardsChanged, Generation: generation, Index: index, At: died.Add(after)}
		for i, owner := range owners {
			e.Shards = append(e.Shards, httpapi.EventShard{Type: "account", Shard: i, Owner: owner})
		}
		n.applyEvent(e)
	}
	tell(1, -time.Hour, "node-1.a", "node-1.a", "node-10.b", "node-2.c")
	tell(1, -time.Hour, "node-1.a", "node-1.a", "node-10.b", "node-2.c") // another node tells the same
	if moved, left, _ := n.countMoved("node-1", died); moved != 0 || left != 2 {
		t.Errorf("at first: got %d moved and %d left, want 0 and 2", moved, left)
	}

	tell(2, 10*time.Millisecond, "", "node-2.c")
	tell(3, 40*time.Millisecond, "node-2.c")
	tell(1, time.Second, "node-1.a") // from one that is behind
	moved, left, last := n.countMoved("node-1", died)
	if moved != 2 || left != 0 || last.Sub(died) != 40*time.Millisecond {
		t.Errorf("got %d moved, %d left, the last after %s, want 2, 0 and 40ms", moved, left, last.Sub(died))
	}

	d := &dev{owners: n}
	for code, want := range map[int]string{
		-1: "node-1 died; its 2 shards moved in 40 ms", 0: "node-1 stopped", 10: "node-1 was declared dead by the other nodes and stopped; its 2 shards moved in 40 ms",
		7: "node-1 stopped with exit code 7; its 2 shards moved in 40 ms",
	} {
		if got := d.describeExit("node-1", exit{at: died, code: code}); got != want {
			t.Errorf("exit code %d: got %q, want %q", code, got, want)
		}
	}

	if got, want := d.describeExit("node-10", exit{at: died, code: -1}), "node-10 died; no node has taken over 1 shard yet"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	// Survivors without a majority form a generation, whose index begins anew.
	generation = 2
	tell(0, 500*time.Millisecond, "", "", "node-2.c")
	if got, want := d.describeExit("node-10", exit{at: died, code: -1}), "node-10 died; its 1 shard moved in 500 ms"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	// Its successor gets the shard back.
	tell(5, 2*time.Second, "", "", "node-10.d")
	if _, left, _ := n.countMoved("node-10", died); left != 0 {
		t.Errorf("got %d left, want what the successor has not to count", left)
	}
}
