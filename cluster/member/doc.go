// Package member defines the types that describe a cluster's membership. A [Node]
// identifies a process. A [Member] is a node that belongs to a cluster and has a
// [Status]. A [View] is an immutable snapshot of all members.
//
// The package starts no goroutines and reads no clock.
//
// A member's status changes as follows:
//
//	Joining ──> Up ──> Leaving ──> Exiting ──> Removed
//	   │         │        │           │           ▲
//	   └─────────┴────────┴───────────┴──> Down ──┘
//
// A node is one process. Each process gets a new [NodeID] when it starts, so a restarted
// node is a new member, even at the same address. The cluster therefore never mistakes
// the new process for the old one, for example by counting the old one's votes.
package member
