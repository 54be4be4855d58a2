// Package management is the management port of a node. It shows the state of the node, answers health
// checks, and carries out orders.
//
//	server, err := management.New(ctx, management.Config{Cluster: cluster, Regions: regions, …})
//	err = server.Run(ctx)
//
// Package httpapi has the routes, but does not know the parts of a node. A [Server] reads the parts and
// translates their state to the types of the API.
//
// # Guarantees
//
//  1. A node is ready only while it has a session, may write to its store, and is neither drained nor
//     stopping (TestNodeRejectedByStoreIsNotReady, TestDownedNodeBecomesUnreadyAndExits).
//  2. A node whose main loop hangs is not alive (TestStuckMainLoopFailsLiveness).
//  3. Any node shows and steers the workflows of all (TestWorkflowIsManagedThroughAnyNode).
//  4. Looking at an entity neither creates nor starts it (TestInspectMissingEntities,
//     TestInspectInMemoryEntities).
//
// # Concurrency
//
// [Server.Run] owns all goroutines. All other methods may be called from any goroutine.
package management
