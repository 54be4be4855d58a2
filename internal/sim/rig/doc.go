// Package rig runs clusters of whole nodes, as holdfast.Start makes them, in one
// testing/synctest bubble, and hurts them in every way it can.
//
//	callers ──> node ──> journal (one store: slow, away, in doubt)
//	            │  ▲
//	            ▼  │          places, each with one process after another:
//	          network         started, killed, paused, replaced
//	          (cut, slow, lossy, in one or both directions)
//
// A process has its own edges (package internal/node/environment): its end of a network in
// memory, its ports, its way to the store. All else is what runs in production.
//
// # Limits
//
// All nodes of a bubble share one clock, so clock rates cannot differ. The
// goroutines of a paused process go on: it is cut off the network, and its calls to
// the store stand still. Its timers do not. What a killed process still does is never
// seen again.
//
// hashicorp/raft and the scheduler draw randomness that no seed reaches: a replay has
// the same faults and callers, but election timeouts and interleavings differ.
package rig
