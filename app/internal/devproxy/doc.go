// Package devproxy is the load balancer of the dev command. Like a network load balancer, it
// forwards TCP connections to ready nodes. It runs in one process, on loopback.
//
//	               ┌───────────── Door ─────────────┐
//	client ──TCP──▶ accept ─▶ next ready target ─dial─▶ node 1   /ready 200
//	               │             (round robin)      │   node 2   /ready 503: no new connections
//	               │  GET /ready of each, every 200 ms
//	               └────────────────────────────────┘
//
// Guarantees, with the test that proves each:
//
//  1. New connections are distributed round-robin over the targets whose recent checks
//     succeeded (TestConnectionsGoRoundReadyTargets).
//  2. If dialing a target fails, another ready target is tried before anything is read from the
//     client (TestRejectedDialTriesAnotherTarget). A real load balancer would fail the connection.
//  3. Bytes are forwarded unchanged in both directions, and one direction may be closed before
//     the other (TestOneDirectionMayEndBeforeTheOther).
//  4. A target that becomes unready keeps its connections but receives no new ones
//     (TestUnreadyTargetKeepsItsConnectionsAndGetsNoNewOnes).
//  5. At most 4096 connections are forwarded concurrently, and others wait to be accepted
//     (TestConnectionsOverTheBoundWait). A connection that is idle in both directions for
//     350 s is closed (TestSilentConnectionIsClosed).
//
// If no target is ready, a connection is reset immediately so that the client does not wait.
//
// Run owns all goroutines: one per target for its checks, and two per connection. When its context
// is done, it closes the remaining connections and returns.
package devproxy
