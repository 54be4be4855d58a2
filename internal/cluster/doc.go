// Package cluster manages a node's membership. It maintains the replicated table
// of members and shard owners, and the node's session, which is its right to run
// entities.
//
// holdfast.Start runs this package automatically. Most programs use it only to
// choose [DefaultTiming] or [FastTiming], which must be the same on all nodes, or
// to check the errors listed under Failures:
//
//	holdfast.Config{Timing: cluster.FastTiming(), …}
//
// Each member renews its session with the leader and receives table changes from
// it:
//
//	          renew every 500 ms            confirm by a commit
//	member ───────────────────────> leader ────────────────────> voters
//	  ▲                               │   │
//	  │   pushes committed entries    │   │ Expire, Down, Place, …
//	  └───────────────────────────────┘   └──> raft log (in memory)
//
// Some members are voters. They form a hashicorp/raft group that commits every
// change. The Raft log is in memory, so every process start creates a new member
// and a crashed voter never returns. The leader replaces voters as members join
// and leave. All members, including voters, apply the entries that the leader
// pushes, because a push arrives up to 100 ms before Raft reports the commit to
// followers.
//
// # Sessions
//
// A node may run entities only while its session is valid. The session lasts for
// SessionTTL, measured on the node's monotonic clock from when it sent the last
// confirmed renewal. The leader confirms a renewal with a commit that starts after
// the renewal arrived. It never relies on Raft's leader state, which may be stale
// after a pause.
//
// The leader declares a session expired ([table.Expire]) 1.04 x SessionTTL after the last
// renewal arrived. A new leader must also wait for the sessions that earlier leaders
// confirmed. It therefore asks a majority of the voters for the latest time at which an
// earlier leader can have confirmed a session. That time is called the session floor.
//
// This is safe under any partition, delay or pause, because the node's timer
// starts before the leader's and is shorter by more than the drift between two
// clocks. The clock rates must agree within 2%. The time of day does not matter.
//
// The state machines in package internal/protocol decide what members and leaders
// do. This package executes their decisions; start reading at member.go.
//
// # Failure detection
//
// When a connection to a member breaks, the member is probed. It is considered
// dead if another incarnation responds at its address, or if Config.Evidence (such
// as the platform's list of stopped tasks) reports it. Evidence is queried once a
// second, and only about unresponsive members. Unless Config.DistrustRefusals is
// set, refused connections also count as a crash if all other members confirm them.
// A node that reaches no member after a connection broke suspends its own session.
// In case it notices nothing, calls must wait for [Cluster.AwaitPledge], and other work
// for [Cluster.Overlap].
//
// A dead member is downed immediately. If it was the leader, the voters start
// elections in rank order instead of waiting for a timeout. Any other unresponsive
// member keeps its shards until its session expires.
//
// A connection can be refused even though the member is alive. Any message from
// the member therefore clears the suspicion, and the leader probes again before
// acting. A node suspends its own session if a majority of the voters refuse its
// connections.
//
// Members that can reach the leader but not each other report this in their
// renewals. Once the broken links have been stable for StableAfter, the leader
// chooses the smallest set of members that includes one end of every broken link.
// It stops confirming their renewals and downs them after their sessions expire.
//
// # Generations
//
// A generation is the lifetime of one Raft group. One row in the store, called the
// claim row, lists the group's voters. Every change of voters is registered in that row
// first, so the row has two sets of voters while a change is in progress.
//
// A generation is finished when it can never have a quorum again. Voters that are dead do
// not count toward a quorum, nor do voters that have promised to leave the generation
// permanently. When the remaining voters are too few in every registered set, a node can
// claim the next generation by a compare-and-set on the row. Only one node succeeds:
//
//	no session ──> call the roll ──> promise ──> swap the row ──> the freshest log continues
//	                    │                            │
//	                    │ a leader may exist         │ lost
//	                    ▼                            ▼
//	              wait, ErrLostQuorum          ErrSuperseded, or follow
//
// A new node can also form the next generation. It needs the same proof that the old
// generation is finished, but it starts with an empty table.
//
// If the survivors include half of every registered set of voters, they have every
// commit. They wait only for the sessions that one of them may have seen confirmed. If
// fewer voters survive (see Config.RequireHalf), or a new node forms the generation, the
// wait is longer: no session is granted until all sessions of earlier generations have
// expired on every clock. The table records this wait so that every leader honors it.
//
// Nodes in different generations exchange only roll calls, which ask each node for its
// state. Package generation defines the rules.
//
// A claim that relies on refused connections waits until the row confirms that the
// voters are silent; see [generation.Silence]. A leaving node never claims a
// generation. A node that sees a newer generation immediately stops using and
// confirming sessions.
//
// If the only node of a cluster is killed, its replacement need not wait for the old
// session to expire. This requires a store that can prove that the old process has exited
// (see [Witness]). The process holds a lock in the store, and the claim row refers to
// that lock for as long as no other node can have had a session. The leader removes the
// reference before it accepts a second node.
//
// If there is no proof of death, a lease applies. The leader renews the lease in
// the row and confirms sessions only while holding it (Timing.Lease). A new node
// or a survivor may claim the next generation after seeing the row unchanged for
// longer than the lease.
//
// # Split brain
//
// The leader consults Config.Strategy about members that remain unresponsive, and
// survivors consult it before promising. The strategy may stop the majority side
// with a commit that dissolves the generation (ErrDissolved), or prevent survivors
// from claiming the next one. It is never consulted about members that are proved
// dead. All members must use the same strategy and parameters, which the join
// check verifies.
//
// # Admin operations
//
// [Cluster.Order] sends an admin operation from any node to the leader. Operations
// cordon, drain, remove or down a node, move or pin a shard, or start a rebalance.
// Each is either applied as one table command or rejected with a reason, and is
// safe to retry. Explain and Placement report the current state.
//
// # Failures
//
// If a node loses its membership, [Cluster.Ended] delivers one error: [ErrDowned],
// [ErrLostQuorum], [ErrSuperseded] or [ErrDissolved], including the rule and the
// sides involved. The node then runs no more entities.
//
// While the store is unreachable, voters cannot change and survivors cannot claim
// a generation. Nothing else is affected until the lease expires.
//
// # Concurrency
//
// All methods are safe for concurrent use. Run owns every goroutine.
//
// # Guarantees
//
// Guarantees 5 to 8, 16 and 17 require a store. Guarantees 1, 3, 10 and 17 assume that clock rates
// agree within 2%, and either that running nodes do not refuse connections or that DistrustRefusals is
// set. Otherwise guarantee 1 applies to the calls that AwaitPledge permits.
//
//  1. At most one node holds a shard and a valid session at any instant (I1).
//
//  2. The shards of a killed member move without waiting for its session if its death is proved (see
//     Failure detection). In a cluster of two, refused connections are not enough.
//
//  3. A partitioned member loses its session before its shards move.
//
//  4. A node that has no session for LostAfter stops, unless the lease will soon let it
//     continue, or it only lacks the store to claim a generation.
//
//  5. When many nodes try to form a cluster concurrently, one succeeds.
//
//  6. With the default strategy, a two-node cluster survives the loss of either node, and one half
//     continues after an even split (I6, I7).
//
//  7. The cluster survives the simultaneous loss of all members but one. Fewer than half of
//     the voters continue only if all members allow it, and run nothing until older
//     sessions have expired.
//
//  8. While a leader renews the lease, silence alone never lets a node form or claim a
//     generation.
//
//  9. The outcome of a clean partition matches the prediction of internal/protocol/partition.
//
//  10. When members cannot reach each other, sbr.Cover selects which ones to down, and no shard ever
//     has two owners.
//
//  11. A node whose settings differ is rejected with an error that lists every difference.
//
//  12. A reachable member that an operator downs loses its session before its shards move,
//     and an operator cannot down the quorum or the last member.
//
//  13. If an owner does not release a moving shard, its session is revoked.
//
//  14. Cordons, pins and manual moves are part of the table.
//
//  15. Only the current leader of a member's generation changes its table. No node can act
//     on behalf of another member.
//
//  16. A cluster has a name and an id, which lasts as long as its store. Nodes with another id or
//     another store are rejected. A very recent copy of the store can pass this check.
//
//  17. A cluster whose hosts have all vanished recovers automatically unless its lease never expires,
//     and two generations never confirm sessions at the same time.
//
//  18. Members keep their sessions with a distant leader, and members that were paused while
//     all others left need not restart.
//
//  19. Entity types are added and removed with the members that have them.
//
//  20. A lone node that was killed is replaced without a wait if the store proves it dead.
//
//  21. Falsely refused connections do not evict a healthy majority, and break no guarantee
//     if DistrustRefusals is set.
//
//  22. A superseded leader stops serving, and a leaving node claims no generation.
package cluster

// # Map for maintainers
//
// The state machines of internal/protocol make the decisions about sessions, failures and voters. Each is wrapped in a
// part, which any goroutine may step. The part's own goroutine executes the resulting effects in Cluster.carryOut.
// Both are in member.go. handle.go receives the requests of other nodes, and ask.go sends requests to the leader.
//
//	Type                            One per     Guarded by                             File
//	Cluster                         node        atomics; mu and generationMu           cluster.go
//	replica.Replica                 node        the replica's lock                     internal/replica
//	part[protocol.FailureDetector]  node        the replica's lock                     failure_detector.go
//	part[protocol.Recovery]         node        the replica's lock                     recovery.go
//	instance (a Raft server)        generation  generationMu, to start or retire it    instance.go
//	raftnet.Transport               generation  the transport's lock                   internal/raftnet
//	part[protocol.Session]          generation  the replica's lock; atomic expiry      session.go
//	leadership (protocol.Leader)    term        the replica's lock                     leader.go
//	planner                         term        the goroutine of leadership.run        place.go
//
// Run owns the goroutines that last as long as the node, and the ones that Cluster.spawn starts. An instance owns its
// generation's goroutines, including the leadership, which in turn owns one goroutine per member for pushes.
//
// # Lock order
//
// A goroutine that holds a lock may take only the locks that an arrow leads to, directly or indirectly:
//
//	Cluster.generationMu ─┬─> the replica's lock ─┬─> the lock of raftnet.Transport
//	                      │                       └─> the locks of observers; see the map of package sharding
//	                      ├─> Cluster.mu
//	                      └─> the lock of raftnet's set of connections
//
// decisions.mu and Cluster.absenteesMu are never held with another lock.
//
//   - The replica's lock guards the table and all four state machines. It is held inside Replica.Read,
//     Replica.Until, part.read and part.after. Code there must not block, step a part or call Cluster.endMembership.
//   - Raft needs the replica's lock to apply a command, so never wait for a commit while holding it.
//   - leadership.confirmRenewals sends its replies under the transport's lock, so they must not take the replica's lock.
//   - Run holds generationMu while it waits for the instance's goroutines, so those must never take it.
//   - View, SessionValid and Replica.Leader take no lock.
//
// # Features
//
// Tests are in NAME_test.go. They run on the in-memory network of rig_test.go, in virtual time.
//
//	Feature              Files                                         In internal/protocol   Tests
//	forming              generation.go, lease.go, single_node.go       newcomer.go            formation, claim, lease, single_node
//	joining              join.go, identity.go, same_store.go           entry.go               join, identity, same_store
//	entity types         types.go                                                             types
//	sessions             session*.go, renewals.go                      session.go, leader.go, safety, session, hardening
//	                                                                   floor.go
//	failure detection    failure_detector.go, evidence.go              failure_detector.go,   evidence, refusals, reach
//	                                                                   witnesses.go, pairs.go
//	losing the quorum    recovery.go, roll_call.go, next_generation.go recovery.go,           survive, strategies
//	                                                                   absentees.go
//	voters               voters.go, voting.go                          voters.go, claim.go    voting, handover
//	pushing the table    push.go                                                              authority, follow, scale
//	placement            place*.go, load.go, version_mix.go            stuck.go               place, load, rolling
//	admin operations     order*.go                                     orders.go              order
//	leaving              leave.go                                      entry.go, status.go    leave, scalein, paused
//
// A new effect needs a case in carryOut, both here and in the simulation, internal/dev/sim/protocol. The planted bugs in
// internal/dev/sim/mutations_test.go and internal/dev/sim/protocol/mistakes_test.go quote lines of this package and of
// internal/protocol, and must follow changes to them.

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestPausedOwnerNeverOverlapsNewOwner
//   - Guarantee 2: TestKilledMembersShardsMoveAtOnce, TestKilledLeaderIsReplacedAtOnce
//   - Guarantee 3: TestCutOffMemberLosesItsSession
//   - Guarantee 4: TestNodeWithoutQuorumStops, TestMinorityBehindPartitionStops
//   - Guarantee 5: TestConcurrentFormCreatesOneCluster
//   - Guarantee 6: TestTwoNodeClusterSurvivesLossOfEitherNode, TestEvenSplitLeavesOneSideRunning
//   - Guarantee 7: TestAnyNumberButOneMayDieAtOnce, TestUpdateLetsMinoritySurvive,
//     TestSecondSuccessorAlsoWaitsForOldSessions
//   - Guarantee 8: TestNoNewGenerationWhileLeaderRenewsLease, TestWithoutStoreOnlyLowestAddressSurvives
//   - Guarantee 9: TestPartitionEndsAsSimulated
//   - Guarantee 10: TestBrokenLinkDownsYoungerMember
//   - Guarantee 11: TestJoinRefusalNamesDifferingSetting, TestAdmissionRules
//   - Guarantee 12: TestDownOrderWaitsForSessionToExpire, TestDownOrderKeepsQuorumAndLastMember
//   - Guarantee 13: TestStuckMoveRevokesOwnersSession
//   - Guarantee 14: TestShardPinsAndCordonsSurviveLeaderChange, TestManuallyMovedShardStays
//   - Guarantee 15: TestOnlyCurrentLeaderChangesTable, TestMemberCannotActForAnother
//   - Guarantee 16: TestClusterIDSurvivesNewGenerations, TestNodeWithDifferentStoreIsRefused,
//     TestReplacedStoreIsNotClaimed
//   - Guarantee 17: TestClusterRecoversAfterLeaseWhenAllHostsVanish,
//     TestSessionsExpireBeforeLeaseDuringStoreOutage, TestLeaseRequiresSupportOfAllVoters
//   - Guarantee 18: TestDistantLeaderKeepsAllSessions, TestLeavingLeaderDoesNotDownPausedMembers,
//     TestLeavingLeaderDoesNotDownPausedNonVoters
//   - Guarantee 19: TestEntityTypesFollowTheirHosts, TestJoinWithoutTypes
//   - Guarantee 20: TestKilledLoneNodeIsReplacedWithoutWait,
//     TestLockIsNamedOnlyWhileOneNodeMayHaveSession
//   - Guarantee 21: TestTrustedRefusalsDoNotEvictMajority, TestRefusedNewcomerFormsNoGeneration,
//     TestLeaderRefusedInTurnEvictsNoNode, TestRefusedNodeSuspendsItself,
//     TestBriefRefusalsWithoutConfirmationRemoveNoNode, TestLastingDistrustedRefusalsKeepSingleOwner
//   - Guarantee 22: TestSupersededLeaderStopsServing, TestLeavingSurvivorClaimsNoGeneration
