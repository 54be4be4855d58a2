// Package allocation decides which node should hold a shard, and which shards should move. Each
// entity type has a [Strategy]:
//
//	Balanced (default)  balances shard counts and measured load across nodes and zones
//	LeastShard          balances shard counts, as in Akka
//	ConsistentHash      hashes shards onto a ring of node addresses, as in Akka
//	External            lets operators pin shards to nodes
//
// Applications only select a strategy, in sharding.Settings. Package internal/protocol/placement
// calls the strategy and applies its decisions to the shard table.
//
// A strategy works on a [Board], which lists the nodes that may currently receive shards
// of one entity type. A node's weight reflects the number of its shards and their
// measured load.
//
//	                  Board (one entity type)
//	node   version  zone  shards  weight        Pick      -> c (has the least)
//	a      v2       x     3       6.5           Rebalance -> a gives one to c
//	b      v2       x     2       3.9
//	c      v2       y     0       0
//
// The package starts no goroutines and reads no clock. A Board is not safe for concurrent
// use.
//
// Balanced does not always find the best distribution. It moves one shard at a time and
// never swaps two shards, so a few very heavy shards may stay on the same node.
//
// # Guarantees
//
//  1. Balanced picks the node with the least weight. Ties are broken by the weight of the
//     node's zone, then by its shard count across all types, then by its address.
//  2. While nodes run different app versions, Balanced picks a node with the newest
//     version, until those nodes have twice the average number of shards.
//  3. Without measured loads, the nodes eventually differ by at most one shard, and no zone
//     exceeds its share by a whole shard.
//  4. Loads are balanced to within the tolerance, if moving single shards can achieve that. Smaller
//     fluctuations cause no moves. A shard that has just moved is not moved again because of its load.
//  5. LeastShard and External decide like Akka's strategies. ConsistentHash has the same ring, so only the
//     shards of a node that joins or leaves move.
//  6. Decisions do not depend on the order of the input.
package allocation

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestPickChoosesLightestNode
//   - Guarantee 2: TestPickPrefersTheNewestVersion
//   - Guarantee 3: TestZonesHoldNoMoreThanTheirShare
//   - Guarantee 4: TestLoadIsEvenedOutAndNoiseIsNot, TestHotShardIsIsolated
//   - Guarantee 5: TestLeastShardCases, TestExternalCases,
//     TestRingMatchesRows, TestRingMinimizesMoves
//   - Guarantee 6: TestAllocationIgnoresNodeOrder
