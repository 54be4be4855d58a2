// Package nemesis injects faults into a chaos target.
//
//	seed ──▶ Plan: start, end and choice of each fault, a pure function
//	           │
//	           ▼
//	         Runner ── starts and stops faults ──▶ target
//	           │
//	           ▼ at the end, always: Heal
//
// Each fault has a start and a stop action, so faults can be combined freely. When a fault starts, a
// number in the plan selects its victim from the current tasks. The same seed always produces the same
// plan, which can be printed and repeated.
//
// If the target does not support a fault in the plan, the run fails before it starts, and the error
// lists the missing capabilities.
package nemesis

// Tests for the statements in the package comment:
//
//   - Overview: TestPlanIsMadeFromSeedAlone, TestUnsupportedFaultIsRejectedAtStart
