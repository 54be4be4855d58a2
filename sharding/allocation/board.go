package allocation

import (
	"cmp"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Node describes a node that may receive shards of an entity type, and the shards that it
// already has.
type Node struct {
	ID   member.NodeID
	Addr string
	// Zone is the failure domain, "" when unknown.
	Zone string
	// Status in the cluster; 0 counts as Up.
	Status member.Status
	// Version of the application that the node runs, see member.CompareVersions.
	Version string
	// Shards is the number of this entity type's shards on the node. A shard that is
	// moving is counted for its destination.
	Shards int
	// Total is like Shards, but for all types.
	Total int
	// Weight is the total weight of this entity type's shards on the node; see
	// [Board.Weigh].
	Weight float64
}

// A Board is the view of the cluster that a [Strategy] works on. It lists the nodes that
// may currently receive shards of one entity type, and the weight of each node.
type Board struct {
	nodes  []Node // in address order
	byID   map[member.NodeID]int
	newest []bool // by node: runs the newest version
	group  []int  // by node: index into zones
	zones  []zone
	mixed  bool    // not every node runs the newest version
	shards int     // of the type, held or not
	unit   float64 // average weight of a shard
	load   float64 // share of the weight that comes from load, 0 to 1
	ring   ring    // of ringOf
	ringOf ConsistentHash
}

// zone has the sums for the nodes of one zone that run the newest version, or for the others.
type zone struct {
	nodes  int
	weight float64
}

// NewBoard returns a Board for the given nodes, which may be in any order. shards is the
// entity type's total number of shards, including unassigned ones.
func NewBoard(shards int, nodes []Node) *Board {
	nodes = slices.Clone(nodes)
	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(member.CompareAddr(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID))
	})
	return NewSortedBoard(shards, nodes)
}

// NewSortedBoard is like [NewBoard], but requires nodes to be sorted by address. The Board
// retains and modifies the slice instead of copying it.
//
// Internal to Holdfast: it can change in any release.
func NewSortedBoard(shards int, nodes []Node) *Board {
	b := &Board{nodes: nodes, byID: make(map[member.NodeID]int, len(nodes)), shards: shards, unit: 1}
	if len(nodes) == 0 {
		return b
	}
	top := b.nodes[0].Version
	for _, n := range b.nodes {
		if n.Version != top && member.CompareVersions(n.Version, top) > 0 {
			top = n.Version
		}
	}

	type key struct {
		zone   string
		newest bool
	}
	groups := map[key]int{}
	b.newest, b.group = make([]bool, len(b.nodes)), make([]int, len(b.nodes))
	for i, n := range b.nodes {
		b.byID[n.ID] = i
		b.newest[i] = n.Version == top || member.CompareVersions(n.Version, top) == 0
		b.mixed = b.mixed || !b.newest[i]
		k := key{n.Zone, b.newest[i]}
		g, ok := groups[k]
		if !ok {
			g = len(b.zones)
			groups[k], b.zones = g, append(b.zones, zone{})
		}
		b.group[i] = g
		b.zones[g].nodes++
		b.zones[g].weight += n.Weight
	}
	return b
}

// Weigh describes how the weights on the board were calculated. A shard's weight is a
// fixed amount plus an amount for its measured load. unit is the average weight of a
// shard. load is the fraction of the total weight that is due to measured load, from 0 to
// 1.
//
// If Weigh is not called, the board assumes that each shard weighs 1.
func (b *Board) Weigh(unit, load float64) { b.unit, b.load = unit, load }

// Len is the number of nodes.
func (b *Board) Len() int { return len(b.nodes) }

// Mixed reports whether the nodes run several app versions, as in a rolling update.
func (b *Board) Mixed() bool { return b.mixed }

// Has reports whether the node is on the board.
func (b *Board) Has(id member.NodeID) bool { _, ok := b.byID[id]; return ok }

// Give adds a shard of the given weight to a node. It returns false if the node is not on
// the board.
func (b *Board) Give(id member.NodeID, weight float64) bool { return b.adjustCounts(id, 1, weight) }

// Take removes a shard of the given weight from a node. It returns false if the node is
// not on the board.
func (b *Board) Take(id member.NodeID, weight float64) bool { return b.adjustCounts(id, -1, -weight) }

func (b *Board) adjustCounts(id member.NodeID, shards int, weight float64) bool {
	i, ok := b.byID[id]
	if !ok {
		return false
	}
	b.nodes[i].Shards += shards
	b.nodes[i].Total += shards
	b.nodes[i].Weight += weight
	b.zones[b.group[i]].weight += weight
	return true
}

// Spread returns the difference between the highest and the lowest shard count on the
// board.
func (b *Board) Spread() int {
	if len(b.nodes) == 0 {
		return 0
	}
	lo, hi := b.nodes[0].Shards, b.nodes[0].Shards
	for _, n := range b.nodes {
		lo, hi = min(lo, n.Shards), max(hi, n.Shards)
	}
	return hi - lo
}
