// Package sbr is the split-brain resolver, which decides which side of a partitioned
// cluster keeps running. The members on the other sides are downed, which means that they
// are removed from the cluster and must stop.
//
// A node runs the resolver automatically. Most programs keep the default strategy. To use
// another one, set it in the node's configuration:
//
//	holdfast.Config{SplitBrain: holdfast.SplitBrain{Strategy: sbr.StaticQuorum{QuorumSize: 3}}, …}
//
// The package is pure: it starts no goroutines, reads no clock and does no I/O.
// Every decision has a [Reason] that describes both sides and the rule.
//
// # Where to start
//
//   - [KeepMajority] is the default [Strategy].
//   - [StaticQuorum], [KeepOldest], [DownAll] and [LeaseMajority] are the
//     alternatives.
//   - [Judge] predicts what one side of a partition will do under a strategy.
//
// # Model
//
// There are three decision functions:
//
//	                 broken connections
//	                        │
//	       ┌────────────────┼──────────────────────┐
//	       ▼                ▼                      ▼
//	Decide(strategy,   Judge(strategy,        Cover(view,
//	       view)             side)                 keep)
//	what does a side   may a side of a        which members to down
//	down by its own    cluster on raft        when all reach the leader,
//	view alone?        keep running?          but not each other?
//	       │                │                      │
//	       ▼                ▼                      ▼
//	   Decision         Judgement              Decision
//
// [Decide] is the classic resolver, in which each side knows only its own view. Nodes
// call neither Decide nor [Resolver], which are for systems without voters or a store. If the
// majority crashes, Decide also stops the remaining members under keep-majority and static-quorum.
//
// Holdfast clusters use [Judge] instead. Some of their members are Raft voters, and only
// one side can have a quorum of those voters, so that side can safely keep running. If no
// side has a quorum, one side can take over by claiming the next generation of the
// cluster. To claim it, the side updates the claim row, a row in the shared store that
// records the current generation. The strategy only determines which side is preferred,
// and whether a side without a quorum may make that claim.
//
// [Cover] handles broken links within the side that keeps running.
//
// A [Resolver] controls the timing. It receives one node's events and calls
// [Decide] once the view has been stable for long enough.
//
//	                  a member became unreachable
//	┌──────┐ ──────────────────────────────────────▶ ┌─────────┐ ◀─┐ the view changed:
//	│ calm │                                         │ waiting │ ──┘ wait again
//	└──────┘ ◀────────────────────────────────────── └─────────┘
//	    ▲               all healed                    │       │ changed for longer than
//	    │                            StableAfter over │       │ StableAfter + DownAllWhenUnstable
//	    │       ┌──────────┐                          ▼       ▼
//	    ├────── │ the lease│ ◀──── lease-majority ─ decide   down all,
//	    │       └──────────┘                          │      on every node
//	    └─────────────────────────────────────────────┘
//	                 emit Down
//
// Whether a member counts depends on its status. Joining and weakly-up members do
// not count, but are downed with their side. Leaving members count. Exiting and
// Down members are neither counted nor downed.
//
// # Guarantees
//
// Guarantees 1, 2, 6 and 7 apply only to [Decide] and [Resolver]. In a Holdfast cluster,
// another side may survive than in Akka, because nodes count voters instead of members.
//
//  1. If all sides have the same view of a clean partition, at most one side survives under
//     any strategy.
//  2. Under keep-majority this also holds if only one side saw a single member come up or
//     exit, unless it is a new member with the lowest address.
//  3. In a Raft cluster, Judge lets at most one side continue. If one may continue, no
//     other may claim a new generation. Without a store, at most one side survives in any
//     way.
//  4. After the members of a cover are downed, all others can reach each other, except for pairs that
//     must both be kept. No smaller set achieves that, unless the search reaches its limit. The reason
//     reports both cases.
//  5. A decision does not depend on the order of members and observations in the view.
//  6. Decisions match Akka's resolver case by case, for single resolvers and for groups
//     of them.
//  7. A lease is requested once per decision, granted or denied within AcquireTimeout, and
//     released.
//
// # Not guaranteed
//
// Strategies that count members are safe only while few membership changes are in
// progress:
//
//   - With static-quorum, two sides that see different members can both have a
//     quorum.
//   - With keep-majority, two tied sides both survive if only one of them saw a
//     new member with the lowest address come up.
//   - Two failures within StableAfter can stop all sides, because a report from
//     a member that is itself unreachable looks like a broken link.
//   - lease-majority is only as safe as its lease.
//
// Judge has none of these limits because it counts voters, which are registered before they
// vote. It does rely on proofs of death. See also [Split brain],
// [Compared with Akka and Pekko], and the scenarios in testdata.
//
// # Failure handling
//
// Decisions cannot fail. [NewResolver], [Parse] and Validate report all invalid
// settings in one error. Contradictions in a view, such as observations about
// unknown members or duplicate members, are ignored.
//
// # Concurrency
//
// The functions share no state. A Resolver is not safe for concurrent use.
//
// [Split brain]: https://github.com/holdfast-go/holdfast/blob/main/docs/how-to/run-a-cluster.md#split-brain
// [Compared with Akka and Pekko]: https://github.com/holdfast-go/holdfast/blob/main/docs/how-to/coming-from-akka.md#differences-in-behavior
package sbr

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestAtMostOneSideSurvivesAnyPartition
//   - Guarantee 2: TestOneUnseenChangeLeavesAtMostOneMajority
//   - Guarantee 3: TestAtMostOneSideMayContinue, TestCasesOnNodes
//   - Guarantee 4: TestCoverIsMinimal
//   - Guarantee 5: TestDecisionsDoNotDependOnOrder
//   - Guarantee 6: TestStrategyCases, TestResolverCases, TestClusterCases, TestBrokenLinkCases
//   - Guarantee 7: TestUnansweredLeaseCountsAsDenied, TestLeaseIsKeptUntilDownedMembersAreRemoved
