// Package bootstrap joins a starting node to a cluster. It probes the nodes found
// by discovery and joins their cluster if they have one. Otherwise the nodes
// choose one of themselves to form it.
//
// holdfast.Start runs this automatically. A program only configures how to find
// other nodes and how many are needed to form a new cluster:
//
//	holdfast.Config{Discovery: found, Bootstrap: bootstrap.Settings{RequiredContactPoints: 3}, …}
//
// # Where to start
//
//   - [Settings] is the only name that most programs need.
//   - The packages under bootstrap/discovery find other nodes.
//
// # Algorithm
//
//	         discovery                 GET /bootstrap/seed-nodes
//	             │ contact points                │ responses
//	             ▼                               ▼
//	       ┌──────────────────── Decide ────────────────────┐
//	       │ seeds returned?               yes ──> join     │
//	       │ enough nodes, for long enough,                 │
//	       │ all respond, mine is lowest?  yes ──> form     │
//	       │ otherwise                         keep probing │
//	       └────────────────────────────────────────────────┘
//	join, form failed ──> keep probing      permanently rejected ──> error
//
// [Decide] is a pure function that also explains its result. [Bootstrap] sends the
// probes and acts on the decision.
//
// # Guarantees
//
//  1. If nodes see the same responses, exactly one of them forms a cluster. Nodes that
//     start together join the same cluster.
//  2. If a contact point responds that it is in a cluster, the node joins that cluster and never forms
//     a second one, even while discovery is failing.
//  3. Probes have time and size limits, and an invalid response cannot harm the node.
//  4. When its context is done, Run returns without leaking goroutines, and its error
//     explains why it was still waiting.
//
// This package alone does not prevent two nodes with different discovery results from both
// trying to form a cluster. The claim row in the store lets only one succeed; the other
// gets [ErrClaimed] and joins. Without a store, set RequiredContactPoints to the size of
// the initial deployment.
//
// # Failure handling
//
// Failed discovery is retried with exponential backoff. Until it succeeds, the
// node can join a cluster but not form one. A contact point is kept as long as it
// responds, even if discovery no longer returns it.
//
// If contact points belong to multiple clusters of the same name, the node prefers the one
// that its store identifies. While that cluster renews its claim in the store, the node also
// looks for it in the later sources of an aggregate discovery. It ignores other clusters in
// those sources, and never joins a cluster that no source lists.
//
// A stopping node still responds to probes, but other nodes neither count it nor wait for
// it. After it has left the cluster, it stops listing members in its responses. The
// exception is a cluster without a store: there the node keeps listing them, because
// nothing else would prevent a second cluster from forming.
//
// A failed attempt to join or form a cluster is logged and retried after the next
// round of probes. Run gives up only on a permanent rejection (an error whose
// Final method returns true). There is no other time limit: a node that finds no
// cluster keeps waiting and is not ready. [Bootstrap.Last] reports why.
//
// # Concurrency
//
// Run uses one goroutine for discovery and one per probe. Last may be called at
// any time.
package bootstrap

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestExactlyOneNodeForms, TestConcurrentStartFormsOneCluster
//   - Guarantee 2: TestDecide
//   - Guarantee 3: TestInvalidAnswersAreRefused, FuzzAnswers
//   - Guarantee 4: TestRunEndsWithItsContext
//   - Guarantees: TestInconsistentDiscoveryFormsOneCluster, TestWithoutArbiterSameStartFormsTwoClusters
