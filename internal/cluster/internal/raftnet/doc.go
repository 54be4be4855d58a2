// Package raftnet runs hashicorp/raft over the cluster's port.
//
// A node has one [Switch], which accepts its Raft connections, and a new [Transport] for each generation of the
// cluster. The transport also records when the node last heard from a leader or confirmed a session. A new
// leader needs those times to know how long the sessions of earlier leaders may last.
//
// # Guarantees
//
//  1. Servers of different generations never exchange messages.
//  2. After [Transport.Disconnect], no connection of the server remains open.
//  3. A server confirms sessions only in its current term, and never after [Transport.StopConfirming].
//  4. A message from a leader of an earlier term does not count as contact with a leader.
//
// # Concurrency
//
// All methods are safe for concurrent use. The caller runs [Switch.Run] and [Transport.Run] in its own
// goroutines. [Transport.Confirm] holds the transport's lock while it calls its argument, which must
// therefore not block or call the transport.
package raftnet

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestStreamReachesOnlyItsGeneration
//   - Guarantee 2: TestDisconnectClosesOpenConnections
//   - Guarantee 3: TestConfirmRequiresCurrentTerm
//   - Guarantee 4: TestDeposedLeaderDoesNotMoveSessionFloor
