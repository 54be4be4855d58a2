// Package owners finds out from outside whether an entity ever has two owners.
//
// A [Registry] in a process of its own is asked by every entity before it runs a
// command; [Watched] makes the entities of a node do so.
//
//	entity                                registry
//	  │ before a command: "it is me" ───────▶ notes the time of its clock: a touch
//	  │ ◀──────────────────────── answer ───┘
//	  │ still the owner? (Assignment.Valid)
//	  │ ... runs the command
//	  │ with the next message: "I was" ─────▶ the touch is proved
//
// # What is proved
//
// An activation of an entity is the owner before it sends, and it says that it still was
// after the answer had come: so it was at the moment that the registry noted, whatever the
// network and the scheduler did in between. All moments are on the registry's monotonic
// clock. From the first to the last moment that is proved the activation was the owner. Two
// activations of one entity whose times overlap are two owners: a false alarm is not
// possible, and two that each run commands in between the other's are found.
//
// What is not reported is not seen: an entity that does not reach the registry runs
// its commands all the same, and proves nothing for a second.
package owners

// Tests for the statements in the package comment:
//
//   - What is proved: TestAPausedOwnerIsNoSecondOne, TestMessagesThatAreLateProveNoMomentOfNow,
//     TestTwoOwnersAreFound
