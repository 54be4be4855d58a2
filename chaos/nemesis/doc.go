// Package nemesis does faults to a target.
//
//	seed ──▶ Plan: start, end and choice of each fault, a pure function
//	           │
//	           ▼
//	         Runner ── starts and stops faults ──▶ target
//	           │
//	           ▼ at the end, always: Heal, and wait until the target has settled
//
// A fault is a pair of start and stop, so that any of them compose. What it is done to is
// chosen when it starts, from the tasks that there are then, by a number of the plan: a
// plan is the same for one seed wherever and whenever it is made, and can be printed and
// run again.
//
// A target that cannot do what a plan needs is refused before anything begins, with the
// names of what it lacks.
package nemesis

// Tests for the statements in the package comment:
//
//   - Overview: TestAPlanIsMadeFromTheSeedAlone, TestWhatATargetCannotDoIsRefusedAtTheStart
