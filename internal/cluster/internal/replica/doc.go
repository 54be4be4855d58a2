// Package replica maintains a node's copy of the cluster's table of members and shard owners.
//
// Committed commands arrive from Raft through [Replica.FSM], and from the leader through [Replica.Push]. Each
// is applied once, in order, and reported to the observers. The replica keeps the latest commands, so that a
// leader can send them to members that lag behind; see [Replica.Since].
//
// # Guarantees
//
//  1. A push that would leave a gap is not applied.
//  2. A command that arrives from both sources is applied and reported once.
//  3. Commands of another generation, and leaders of an earlier term, are ignored.
//
// # Concurrency
//
// A Replica is safe for concurrent use, and starts no goroutines. It has one lock, which is held while
// observers and the functions passed to [Replica.Read] and [Replica.Until] run. Package cluster uses Read
// to guard its state machines too, so that each of their steps sees one version of the table.
package replica

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestPushWithGapIsNotApplied
//   - Guarantee 2: TestCommandFromBothSourcesIsAppliedOnce
//   - Guarantee 3: TestOtherGenerationIsIgnored, TestLeaderOfEarlierTermIsIgnored
