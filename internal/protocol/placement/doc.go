// Package placement implements the replicated shard table, which records the owner of
// each shard. It also implements the coordinator, which decides how the table should
// change. A shard has three states:
//
//	              Assign                 BeginMove
//	Unassigned ───────────> Running ───────────────────> Moving
//	     ▲                     │                            │
//	     └─── owner expired ───┴──────── owner expired ─────┤
//	     ▲                                                  │ Release (the old
//	     └──────────────────────────────────────────────────┘  owner has stopped)
//
// Every update of the table has an increasing index. A shard's epoch is the index of the
// update that assigned the shard, so epochs only increase. A shard gets a new owner only
// after the old owner has released it or has lost its session. As a result, a shard never
// has two owners (invariant I1).
//
// [Plan] is the coordinator. It derives the next changes from the table and the members.
// It keeps no state, so a new leader can continue where the previous leader stopped. The
// leader calls Plan after each change, and applies the resulting ops as one update:
//
//	table, members ──> Plan ──> ops, reasons ──> raft ──> Table.Apply ──> table
//	      ▲                                                                 │
//	      └─────────────────────────────────────────────────────────────────┘
//
// The package starts no goroutines and reads no clock.
//
// # Operators
//
// The table also records the requests of operators:
//
//   - A cordoned shard stays with its owner until that node leaves or crashes.
//   - A pinned shard moves to its preferred member whenever that member is eligible. The
//     pin is deleted when the member is removed.
//   - A shard that an operator has moved is excluded from rebalancing. The exclusion
//     lasts until the shard's owner leaves or crashes, or until a Settle op.
//
// [Explain] reports which of these apply to a shard.
//
// [Moves] counts how often each shard was taken from an owner, in total and in the last rolling update
// ([Update]).
//
// # Failures
//
// The old owner of a moving shard must release the shard within the deadlines of package
// sharding. If it takes longer, package cluster revokes its session and unassigns its
// shards with [Table.Drop].
//
// Shards that have lost their owner are rebalanced before others. A node that fails
// repeatedly therefore gets the same shards each time, and the other shards keep their
// in-memory states. Snapshots do not record which shards were lost.
//
// # Guarantees
//
//  1. For any ops in any order, no shard has two owners at one epoch, and none changes its owner without
//     having been released or dropped.
//  2. If the membership is stable, planning converges, and all shards with an eligible member are then
//     running. With the default strategy and without measured loads or requests of operators, the shard
//     counts of eligible members differ by at most one, and no shard has moved twice.
//  3. Guarantee 1 also holds while members join and leave. Guarantee 2 holds once the
//     membership is stable again.
//  4. A decision depends only on the input, and not on the order of members.
//  5. In a rolling update with as many new members as old ones, every shard moves exactly
//     once, even if the leader changes. The same is true if each new member joins before an
//     old one leaves. If nodes stop before their replacements join, a shard moves at most
//     twice, provided that the new members have room under the limit of twice the average.
//     The same holds for the rollback of a finished update. The table counts the moves.
//  6. Pins, cordons and moves by operators are obeyed.
package placement

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestAnyOpsKeepTheInvariants
//   - Guarantee 2: TestPlansSettleAndNoShardMovesTwice
//   - Guarantee 3: TestPlansKeepInvariantsWhileMembersComeAndGo
//   - Guarantee 4: TestPlanIgnoresMemberOrder
//   - Guarantee 5: TestDoubledUpdateMovesShardsOnce,
//     TestSequentialUpdateMovesShardsOnce, TestStopFirstUpdateLimitsMoves,
//     TestUpdateStartsWhenVersionsDiffer,
//     TestRollbackMovesShardsOnce, TestRollbackLimitsShare
//   - Guarantee 6: TestOperatorsWishesAreObeyed
