package allocation

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/casetest"
)

func TestRingMatchesRows(t *testing.T) {
	var file struct {
		Vectors struct {
			Keys  map[string]int32 `json:"key_hash"`
			Nodes map[string]int32 `json:"node_hash"`
			Ring  [][2]any         `json:"ring_ABCD"`
		} `json:"consistent_hash_vectors"`
	}
	casetest.Read(t, "testdata", "allocation.json", &file)
	v := file.Vectors
	if len(v.Keys) == 0 || len(v.Nodes) == 0 || len(v.Ring) == 0 {
		t.Fatal("no rows found in consistent_hash_vectors")
	}

	for text, want := range v.Keys {
		if got := hashText(text); got != want {
			t.Errorf("hash of %q got %d, want %d", text, got, want)
		}
	}

	for text, want := range v.Nodes {
		if got := hashText(text); got != want {
			t.Errorf("hash of %q got %d, want %d", text, got, want)
		}
	}

	var nodes []Node
	for i := range 4 {
		nodes = append(nodes, Node{ID: member.NodeID('A' + rune(i)), Addr: fmt.Sprintf("pekko://myapp@127.0.0.%d:252525", i+1)})
	}
	ring := ConsistentHash{}.ring(NewBoard(1, nodes))
	if len(ring) != len(v.Ring) {
		t.Fatalf("the ring has %d points, want %d", len(ring), len(v.Ring))
	}

	for i, want := range v.Ring {
		if h, ok := want[0].(float64); !ok || ring[i].hash != int32(h) || string(ring[i].node) != want[1] {
			t.Errorf("point %d got %+v, want %v", i, ring[i], want)
		}
	}
}

// Only shards of a node that goes move, and only to a node that comes.
func TestRingMinimizesMoves(t *testing.T) {
	const seed, shards = 5, 300
	rng := rand.New(rand.NewPCG(seed, 0))
	where := func(ids []int) []member.NodeID {
		var nodes []Node
		for _, i := range ids {
			nodes = append(nodes, Node{ID: member.NodeID(strconv.Itoa(i)), Addr: fmt.Sprintf("10.0.0.%d:25520", i)})
		}
		b := NewBoard(shards, nodes)
		out := make([]member.NodeID, shards)
		for i := range out {
			out[i], _ = ConsistentHash{}.Pick(b, i, 1)
		}
		return out
	}
	for range 30 {
		ids := rng.Perm(200)[:2+rng.IntN(20)]
		before, after := where(ids), where(ids[1:])
		gone := member.NodeID(strconv.Itoa(ids[0]))
		for i := range before {
			if (before[i] != after[i]) != (before[i] == gone) {
				t.Fatalf("seed %d: shard %d went from %s to %s when %s went", seed, i, before[i], after[i], gone)
			}
		}
	}
}
