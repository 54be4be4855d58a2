// Package balancer decides as a Network Load Balancer does: which targets are
// healthy, which of them get new flows, and whose flows are reset. It sends no
// packet itself; the rules that do are written by [Node.Rules].
//
//	           checks pass                  checks fail
//	initial ───────────────> healthy ────────────────────> unhealthy.draining
//	   │  checks fail           ^                                │ its interval
//	   └──────────────> unhealthy <──────────────────────────────┘
//	                            │ checks pass: healthy again
//	any ──Deregister──> draining ──deregistration delay──> unused (gone)
//
// Every node of the balancer checks every target, and a target is what most of its
// checkers say. What a change of state means for new flows reaches the nodes late,
// by [Propagation]: users measured half a minute for a target that is unhealthy,
// and two for one that is deregistered, whatever its delay.
//
// # Guarantees
//
//  1. A target gets no new flow before the healthy threshold, and none later than the
//     propagation after it is unhealthy or deregistered.
//  2. When no target is healthy all of them get flows.
//  3. Flows of unhealthy and of deregistered targets are reset if, and only if, the target
//     group says so.
//  4. Most checkers decide: one cut zone makes no target of another unhealthy.
//
// The package has no clock; it is not safe for concurrent use.
package balancer

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestATargetsLifeIsThatOfTheDiagram, TestNewFlowsFollowLate
//   - Guarantee 2: TestWithoutAHealthyTargetAllGetFlows
//   - Guarantee 3: TestFlowsAreResetAsConfigured
//   - Guarantee 4: TestMostCheckersDecide
