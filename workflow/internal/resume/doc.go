// Package resume decides when the workflows of one type run on a node, and whether waiting ones must leave memory.
//
// The [Scheduler] keeps the IDs of suspended workflows in one queue per [Lane]. It limits how many start concurrently,
// so that a backlog after an outage or a move cannot exhaust the node's memory. Its lock is never held while it calls a
// workflow.
package resume
