// Package owners detects, from outside a cluster, whether an entity ever has two owners.
//
// [Watched] wraps a node's entities so that they contact a [Registry] in a separate process before each
// command.
//
//	entity                                registry
//	  │ before a command: "it is me" ───────▶ notes the time of its clock: a touch
//	  │ ◀──────────────────────── answer ───┘
//	  │ still the owner? (Assignment.Valid)
//	  │ ... runs the command
//	  │ with the next message: "I was" ─────▶ the touch is proved
//
// # Accuracy
//
// An activation checks that it owns the entity both before it contacts the registry and after it
// receives the reply. It was therefore the owner at the time that the registry recorded, regardless of
// network and scheduling delays. It was also the owner throughout the interval between its first and
// last confirmed times.
//
// All times come from the registry's monotonic clock, so overlapping intervals prove that an entity had
// two owners, and false alarms are impossible. Two activations whose commands interleave are detected.
//
// An entity that cannot reach the registry still runs its commands, but is not observed for the next
// second.
package owners

// Tests for the statements in the package comment:
//
//   - Accuracy: TestPausedOwnerIsNoSecondOne, TestLateMessagesProveNoOverlap,
//     TestTwoOwnersAreFound
