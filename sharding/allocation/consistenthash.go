package allocation

import (
	"cmp"
	"math/bits"
	"slices"
	"strconv"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// ConsistentHash is a strategy that uses consistent hashing. It hashes node addresses and
// shard numbers onto a ring, and assigns each shard to the next node on the ring. The
// ring is identical to the one in Akka and Pekko.
//
// When a node joins or leaves, shards move only to or from that node. However, the
// distribution is less even than with the other strategies.
type ConsistentHash struct {
	// VirtualNodes is the number of points that each node has on the ring. Defaults to 10.
	VirtualNodes int
	// Limit is the maximum number of shards that move concurrently after a node joins or
	// leaves. If it is 0, only the cluster-wide limit on moves applies.
	Limit int
}

// DefaultVirtualNodes is the default of [ConsistentHash].
const DefaultVirtualNodes = 10

// Name implements Strategy.
func (ConsistentHash) Name() string { return "consistent-hash" }

// Parameters implements Strategy.
func (s ConsistentHash) Parameters() map[string]string {
	return map[string]string{"virtual-nodes": strconv.Itoa(cmp.Or(s.VirtualNodes, DefaultVirtualNodes)), "limit": strconv.Itoa(s.Limit)}
}

// Validate implements Strategy.
func (s ConsistentHash) Validate() error {
	return joinErrors(checkNotNegative("ConsistentHash", "VirtualNodes", s.VirtualNodes), checkNotNegative("ConsistentHash", "Limit", s.Limit))
}

// Pick implements Strategy.
func (s ConsistentHash) Pick(b *Board, shard int, _ float64) (member.NodeID, bool) {
	if len(b.nodes) == 0 {
		return "", false
	}
	return s.ring(b).owner(shard), true
}

// Even implements Strategy. It always returns false, because the board does not show
// whether each shard is on the right node.
func (ConsistentHash) Even(*Board) bool { return false }

// Rebalance implements Strategy. It moves each misplaced shard to the node that the ring
// assigns it to. Shards are considered in the order of their current owners' addresses.
func (s ConsistentHash) Rebalance(b *Board, r Request) []Move {
	if len(b.nodes) == 0 {
		return nil
	}
	limit := r.Limit
	byOwner := make([][]Shard, len(b.nodes))
	moving := 0
	for _, sh := range r.Shards {
		if sh.Moving {
			moving++
		} else if i, ok := b.byID[sh.Owner]; ok {
			byOwner[i] = append(byOwner[i], sh)
		}
	}

	if s.Limit > 0 {
		limit = min(limit, s.Limit-moving)
	}
	ring := s.ring(b)
	var out []Move
	for _, list := range byOwner {
		slices.SortStableFunc(list, func(x, y Shard) int { return cmp.Compare(x.Epoch, y.Epoch) })
		for _, sh := range list {
			to := ring.owner(sh.Number)
			if to == sh.Owner || sh.Stays || len(out) >= limit {
				continue
			}
			b.Take(sh.Owner, sh.Weight)
			b.Give(to, sh.Weight)
			out = append(out, Move{Shard: sh.Number, From: sh.Owner, To: to})
		}
	}
	return out
}

// ring has the points of the nodes, ordered by hash.
type ring []point

type point struct {
	hash int32
	node member.NodeID
}

// ring returns the ring of a board, which caches it.
func (s ConsistentHash) ring(b *Board) ring {
	if b.ring != nil && b.ringOf == s {
		return b.ring
	}
	n := cmp.Or(s.VirtualNodes, DefaultVirtualNodes)
	r := make(ring, 0, n*len(b.nodes))
	for _, node := range b.nodes {
		h := hashText(node.Addr)
		for v := 1; v <= n; v++ {
			r = append(r, point{hashPoint(h, v), node.ID})
		}
	}
	slices.SortFunc(r, func(x, y point) int { return cmp.Or(cmp.Compare(x.hash, y.hash), cmp.Compare(x.node, y.node)) })
	b.ring, b.ringOf = r, s
	return r
}

// owner returns the node of the first point at or after the shard's hash.
func (r ring) owner(shard int) member.NodeID {
	h := hashText(strconv.Itoa(shard))
	i, _ := slices.BinarySearchFunc(r, h, func(p point, h int32) int { return cmp.Compare(p.hash, h) })
	if i == len(r) {
		i = 0
	}
	return r[i].node
}

// The hash is the 32-bit Murmur variant that Scala once had, over UTF-16 units.
const (
	hashStart  = 0x971E137B
	hashSeed   = 0xF7CA7FD2
	hashMagicA = 0x95543787
	hashMagicB = 0x2AD7EB25
)

func hashText(s string) int32 {
	units := make([]uint32, 0, len(s))
	for _, r := range s {
		if r > 0xFFFF { // a surrogate pair
			units = append(units, 0xD800+uint32(r-0x10000)>>10)
			r = 0xDC00 + (r-0x10000)&0x3FF
		}
		units = append(units, uint32(r))
	}

	h := uint32(len(units))*hashSeed ^ hashStart
	a, b := uint32(hashMagicA), uint32(hashMagicB)
	for len(units) > 1 {
		h = hashStep(h, units[0]<<16+units[1], a, b)
		a, b = a*5+0x7B7D159C, b*5+0x6BCE6396
		units = units[2:]
	}

	if len(units) == 1 {
		h = hashStep(h, units[0], a, b)
	}
	return hashEnd(h)
}

// hashPoint returns the hash of a node's v-th point.
func hashPoint(node int32, v int) int32 {
	return hashEnd(hashStep(uint32(node)^hashStart, uint32(v), hashMagicA, hashMagicB))
}

func hashStep(h, v, a, b uint32) uint32 { return (h^bits.RotateLeft32(v*a, 11)*b)*3 + 0x52DCE729 }

func hashEnd(h uint32) int32 {
	h ^= h >> 16
	h *= 0x85EBCA6B
	h ^= h >> 13
	h *= 0xC2B2AE35
	return int32(h ^ h>>16)
}
