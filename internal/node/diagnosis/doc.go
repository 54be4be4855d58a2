// Package diagnosis detects problems on a node and collects those of the other nodes.
//
//	sources ──> Watch ──┬─> book: log, metric, /ready
//	                    ├─> All: queries all members, for holdfast status and the dashboard
//	                    └─> row in the store: the cluster's past problems
//
// Every half second, the [Watch] polls state that the node's components already keep. A problem
// that it no longer detects is resolved, so components do not have to report recovery. A member's
// death or an entity that fails to load triggers a poll immediately.
//
// # Guarantees
//
//  1. The failure of a node or the store is reported within about ten seconds. Other kinds of faults
//     have their own delays. A problem clears automatically or after its remedy
//     (TestKilledNodeIsReportedWithSuccessors, TestHangingNodeIsReported, TestIsolatedNodeReportsIt,
//     TestUnreachableStoreIsReported, TestNeverReadyReleaseIsReported,
//     TestFailingViewIsReportedUntilItRecovers, TestFailingPartnerIsReportedUntilItRecovers,
//     TestStuckEntityAndItsRemedyAreReported, TestOverloadedEntityIsReported,
//     TestUnloadableEntityIsReported).
//  2. Graceful stops and updates are not problems (TestOrderlyUpdateIsNoProblem).
//  3. A report needs no leader, majority or store (TestIsolatedNodeReportsIt).
//  4. Calls that keep failing are reported whatever the cause, unless a more specific problem explains them
//     (TestFailingCallsAreReported, TestFailingCallsGiveWay, TestHealthyCallsAreNoProblem).
//
// # Failures
//
// A member that does not respond within 0.7 s is listed as silent, along with the problems that it
// last reported about itself. Each node broadcasts those when they change
// (TestLastReportOfHungNodeIsKept). While the store is unavailable, each node keeps its
// history in memory.
//
// # Concurrency
//
// One goroutine polls, one writes to the store and one compares the members. All methods are safe for
// concurrent use.
package diagnosis
