// Package partition predicts what happens when a cluster is partitioned. It parses a
// partition such as "1a|1b,1c", and tells for each side whether it survives, by which
// rule, and what happens when. It is pure, like package sbr, whose Judge it calls just
// as the nodes do.
//
//	"1a | 1b,1c"      members, voters, store, strategy
//	     │                        │
//	     ▼                        ▼
//	   Parse ──> Partition ──> Simulate ──> for each side: Judgement, Fate, Events
//	                              │         for all: Survivors, Conclusion
//	                              ▼
//	                  sbr.Judge, once per side, and again for
//	                  the others if the side with the quorum abdicates
//
// # Guarantees
//
//  1. Every member that is not down is on exactly one side. A partition that omits a
//     member, or has an unknown or ambiguous name, is an error that names it.
//  2. At most one side survives. Either one continues by its own judgement and no other
//     contends, or those that contend claim the same row. Without a store at most one
//     contends.
//
// # Not guaranteed
//
// A simulation assumes a clean partition at one moment: the members of a side reach
// each other and no others. It also assumes that every side reaches the store and that
// all voters' logs are equally long. sbr.Cover handles links that are broken within a
// side. Times follow from the settings; elections, proofs of death and restarts may
// take longer.
//
// # Failure handling
//
// Errors in the expression are an [Error] with all problems. Other errors name the
// invalid field of [Cluster].
//
// # Concurrency
//
// Functions share no state.
package partition

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestNameLookup, FuzzPartitions
//   - Guarantee 2: TestAtMostOneSideSurvives
