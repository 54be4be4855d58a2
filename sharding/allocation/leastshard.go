package allocation

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// LeastShard balances shard counts, like the strategy of the same name in Akka and
// Pekko. Nodes with the newest app version are always preferred.
//
// By default, LeastShard rebalances in rounds. Each round moves shards away from the
// nodes that have more than an even share, up to AbsoluteLimit and RelativeLimit. The
// next round starts when all of those moves have finished.
//
// A positive Threshold selects Akka's older algorithm instead. That algorithm moves
// shards when the shard counts of the fullest and the emptiest node differ by more than
// Threshold.
type LeastShard struct {
	// AbsoluteLimit is the maximum number of shards moved per round. Defaults to 100.
	AbsoluteLimit int
	// RelativeLimit is the maximum number of shards moved per round, as a fraction of all
	// assigned shards. A round may always move at least one shard. Defaults to 0.1.
	RelativeLimit float64
	// Threshold above 0 selects the older algorithm.
	Threshold int
	// MaxSimultaneous limits concurrent moves in the older algorithm. Defaults to 3.
	MaxSimultaneous int
}

// Defaults of [LeastShard].
const (
	DefaultAbsoluteLimit   = 100
	DefaultRelativeLimit   = 0.1
	DefaultMaxSimultaneous = 3
)

func (s LeastShard) withDefaults() LeastShard {
	s.AbsoluteLimit = cmp.Or(s.AbsoluteLimit, DefaultAbsoluteLimit)
	s.RelativeLimit = cmp.Or(s.RelativeLimit, DefaultRelativeLimit)
	s.MaxSimultaneous = cmp.Or(s.MaxSimultaneous, DefaultMaxSimultaneous)
	return s
}

// Name implements Strategy.
func (LeastShard) Name() string { return "least-shard" }

// Parameters implements Strategy.
func (s LeastShard) Parameters() map[string]string {
	s = s.withDefaults()
	if s.Threshold > 0 {
		return map[string]string{"threshold": strconv.Itoa(s.Threshold), "max-simultaneous": strconv.Itoa(s.MaxSimultaneous)}
	}
	return map[string]string{
		"absolute-limit": strconv.Itoa(s.AbsoluteLimit), "relative-limit": strconv.FormatFloat(s.RelativeLimit, 'g', -1, 64),
	}
}

// Validate implements Strategy.
func (s LeastShard) Validate() error {
	var both, relative error
	if s.Threshold > 0 && (s.AbsoluteLimit != 0 || s.RelativeLimit != 0) {
		both = fmt.Errorf("allocation: LeastShard.Threshold is %d, which chooses the older algorithm: leave AbsoluteLimit and RelativeLimit 0", s.Threshold)
	}
	if s.RelativeLimit < 0 || s.RelativeLimit > 1 || math.IsNaN(s.RelativeLimit) {
		relative = fmt.Errorf("allocation: LeastShard.RelativeLimit is %v: it must be above 0 and at most 1, or 0 for %v", s.RelativeLimit, DefaultRelativeLimit)
	}
	return joinErrors(
		checkNotNegative("LeastShard", "AbsoluteLimit", s.AbsoluteLimit), relative,
		checkNotNegative("LeastShard", "Threshold", s.Threshold), checkNotNegative("LeastShard", "MaxSimultaneous", s.MaxSimultaneous), both,
	)
}

// suitability compares two nodes as candidates to receive a shard. The result is negative
// if x is the better candidate. It prefers a node that is not leaving, then the newer app
// version, then the node with fewer shards.
func suitability(x, y Node) int {
	if x.Status != y.Status {
		return cmp.Compare(departureRank(x.Status), departureRank(y.Status))
	}
	return cmp.Or(member.CompareVersions(y.Version, x.Version), cmp.Compare(x.Shards, y.Shards))
}

func departureRank(s member.Status) int {
	switch s {
	case member.Leaving, member.Exiting, member.Down, member.Removed:
		return 1
	case member.Joining, member.Up:
	}
	return 0
}

// Pick implements Strategy. It returns the best node for a shard. Ties go
// to the node with the fewest shards across all entity types.
func (s LeastShard) Pick(b *Board, _ int, _ float64) (id member.NodeID, ok bool) {
	best := -1
	for i := range b.nodes {
		if best < 0 || b.compareSuitability(i, best) < 0 {
			best = i
		}
	}
	if best < 0 {
		return "", false
	}
	return b.nodes[best].ID, true
}

func (b *Board) compareSuitability(i, j int) int {
	x, y := &b.nodes[i], &b.nodes[j]
	if x.Status == y.Status && b.newest[i] && b.newest[j] { // the usual case, without parsing versions
		return cmp.Or(cmp.Compare(x.Shards, y.Shards), cmp.Compare(x.Total, y.Total))
	}
	return cmp.Or(suitability(*x, *y), cmp.Compare(x.Total, y.Total))
}

// Even implements Strategy.
func (LeastShard) Even(b *Board) bool { return b.Spread() <= 1 }

// Rebalance implements Strategy.
func (s LeastShard) Rebalance(b *Board, r Request) []Move {
	s = s.withDefaults()
	nodes := make([]ownedShards, len(b.nodes))
	moving := 0
	for i, n := range b.nodes {
		nodes[i].Node = n
		nodes[i].Shards = 0 // where they are now, not where they go
	}

	for _, sh := range r.Shards {
		if sh.Moving {
			moving++
		}
		if i, ok := b.byID[sh.Owner]; ok {
			nodes[i].shards = append(nodes[i].shards, sh)
			nodes[i].Shards++
		}
	}

	slices.SortStableFunc(nodes, func(x, y ownedShards) int { return suitability(x.Node, y.Node) })
	var chosen []Shard
	if s.Threshold > 0 {
		chosen = s.chooseFromFullest(nodes, moving)
	} else if moving == 0 {
		chosen = s.chooseAboveOptimum(nodes)
	}

	// All chosen shards leave the board before the first is placed, so a shard may be given back to its owner.
	chosen = chosen[:min(len(chosen), max(0, r.Limit))]
	for _, sh := range chosen {
		b.Take(sh.Owner, sh.Weight)
	}

	slices.SortFunc(chosen, func(x, y Shard) int { return cmp.Compare(x.Number, y.Number) })
	var out []Move
	for _, sh := range chosen {
		to, ok := s.Pick(b, sh.Number, sh.Weight)
		if !ok {
			to = sh.Owner
		}
		b.Give(to, sh.Weight)
		if to != sh.Owner {
			out = append(out, Move{Shard: sh.Number, From: sh.Owner, To: to})
		}
	}
	return out
}

// owned is a node and the shards it owns.
type ownedShards struct {
	Node
	shards []Shard
}

// oldest returns the n shards that were assigned first and may move.
func (o ownedShards) oldest(n int) []Shard {
	list := slices.DeleteFunc(slices.Clone(o.shards), func(s Shard) bool { return s.Stays || s.Moving })
	slices.SortStableFunc(list, func(x, y Shard) int { return cmp.Compare(x.Epoch, y.Epoch) })
	return list[:min(n, len(list))]
}

// chooseAboveOptimum selects the shards that exceed a node's even share. If there are none, it selects shards that even
// out the remaining differences. nodes is sorted by suitability.
func (s LeastShard) chooseAboveOptimum(nodes []ownedShards) []Shard {
	total := 0
	for _, n := range nodes {
		total += len(n.shards)
	}
	if total == 0 {
		return nil
	}

	limit := max(1, min(int(s.RelativeLimit*float64(total)), s.AbsoluteLimit))
	optimal := (total + len(nodes) - 1) / len(nodes)
	var out []Shard
	for _, n := range nodes {
		if over := len(n.shards) - optimal; over > 0 {
			out = append(out, n.oldest(over)...)
		}
	}

	if len(out) > 0 {
		return out[:min(limit, len(out))]
	}
	need := 0
	for _, n := range nodes {
		need += max(0, optimal-1-len(n.shards))
	}

	limit = min(limit, need)
	for _, n := range nodes {
		if len(out) < limit && len(n.shards) >= optimal {
			out = append(out, n.oldest(1)...)
		}
	}
	return out
}

// chooseFromFullest chooses some shards of the node with the most.
func (s LeastShard) chooseFromFullest(nodes []ownedShards, moving int) []Shard {
	if len(nodes) == 0 || moving >= s.MaxSimultaneous {
		return nil
	}
	var most []Shard
	for _, n := range nodes {
		stay := slices.DeleteFunc(slices.Clone(n.shards), func(sh Shard) bool { return sh.Moving })
		if most == nil || len(stay) > len(most) {
			most = stay
		}
	}

	d := len(most) - len(nodes[0].shards)
	if d <= s.Threshold {
		return nil
	}
	n := min(d-s.Threshold, s.Threshold, s.MaxSimultaneous-moving)
	most = slices.DeleteFunc(most, func(sh Shard) bool { return sh.Stays })
	slices.SortFunc(most, func(x, y Shard) int { return cmp.Compare(x.Number, y.Number) })
	return most[:min(n, len(most))]
}
