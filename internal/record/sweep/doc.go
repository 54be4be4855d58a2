// Package sweep finds the entities and workflows whose last event is old enough for their history to be deleted.
//
// # Model
//
// The owner of a shard follows some slices of the type, a fixed time behind the current time. Each event that it
// passes is a candidate. The type's Delete function decides what to do with it.
//
//	slice:  ──── passed ────┬──── due ────┬──── too young ────>
//	             │       position      now - After
//	             └─ postponed candidates
//
// A slice waits at its first event that is too young. Three kinds of candidates are postponed instead, so that
// they do not delay the others: events from the future, imported events, which are not ordered by time, and
// candidates for which Delete has failed. The position has a short list of them. If the list is full, the slice
// later reads its events again, starting at the first one that did not fit.
//
// The position of each slice is a claim row. Tools do not copy these rows. A position is discarded after a
// restore, a loss of commits or a renumbering, because starting again is always safe.
//
// # Guarantees
//
//  1. Delete is called only for events that are at least After old.
//  2. It is eventually called for the last event of every stream, until it has succeeded. Calls may be repeated.
//  3. For a type with Config.Declared, it is not called for an event that a projection of the cluster has not
//     handled, or while the clocks of the nodes differ.
//  4. Nothing is called while the node's work is held.
//
// Package internal/dev/nodetest/expiry tests these guarantees.
package sweep
