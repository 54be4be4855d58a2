// Command formation checks that nodes form a single cluster when they start simultaneously and get
// inconsistent discovery results. Each node is a real process with its own address (see ecslab/vpc).
//
//	demo-bank  demo-bank  demo-bank  …  30 of them     a task each, three zones
//	    │          │          │                        one SQLite file: the claim
//	    └── ListTasks, DescribeTasks ──> an ECS that, for the first seconds,
//	                                     tells each caller of other tasks
//
// The nodes use real discovery and the unmodified SDK, which AWS_ENDPOINT_URL directs to this program.
// Each run uses a different kind of inconsistency (see internal/dev/testutil/findtest) and a different
// number of required contact points.
//
// A run passes if exactly one node forms a cluster and every node sees all others as up in its
// generation. As on ECS, nodes that exit are restarted, up to a third of them, and their output is
// printed.
//
// With -without-claim, each node has its own store, so there is no shared claim. If all nodes are
// required as contact points, one forms a cluster and rejects the others because their stores differ.
// If only two are required, two clusters must form, or the command fails.
package main
