// Package generated tests that a planned change of a cluster does not affect the outcome of a program.
//
// A seed determines up to three entity types, their features, 12 s of traffic, and one change: a join, a leave, a rolling
// restart, a rolling update, the replacement of all nodes, or scaling from three nodes to six and back. The tests use
// virtual time and only the public API, so package compat can also run them on the previous release.
//
// To investigate a seed, run:
//
//	go test -tags system -v ./internal/dev/compat/generated -seeds 15 -shards 0 -explain
//
// Each difference from a perfect run has the form what/cause. Losses that a type has chosen, with its handoff policy or
// with OnStart, are not reported. The causes are:
//
//	broken             None of the following exceptions applies.
//	steady             It has happened on a single node, without the change.
//	backlog            The message and its queue take more than 4 s even without the change.
//	deferred           The reply was deferred with Later, and the call has no command ID.
//	timers-stay        The type is durable, has HandoffDrop, or has an OnStart that does not restart its timers.
//	sender-moved       One entity or daemon has sent the messages from two nodes.
//	sender-exited      The node that sent the tell has stopped.
//	handler-ran-again  The sending handler was retried.
//	at-most-once       A subscriber has missed a publication.
//
// The seed does not determine the order of goroutines or the placement of shards, so outcomes vary. All nodes run the same
// release. The programs have no Proto.Actor actors, and no load that is skewed enough to move shards.
package generated
