// Package rig runs clusters of complete nodes in one testing/synctest bubble and injects faults into
// them. The nodes are created by holdfast.Start.
//
//	callers ──> node ──> journal (one store: slow, away, in doubt)
//	            │  ▲
//	            ▼  │          places, each with one process after another:
//	          network         started, killed, paused, replaced
//	          (cut, slow, lossy, in one or both directions)
//
// Each simulated process has its own in-memory network endpoint, ports and store connection (see
// internal/node/environment). Everything else is production code.
//
// # Limits
//
// All nodes in a bubble share one clock, so clock rates cannot differ. Pausing a process disconnects it
// and blocks its store calls, but its goroutines and timers keep running. A killed process may also
// keep running, but has no visible effects.
//
// The seed does not control hashicorp/raft or the Go scheduler. A replay has the same faults and
// callers, but different election timeouts and interleavings.
package rig
