// Package balancer models a Network Load Balancer. It decides which targets are healthy, which receive
// new flows, and which flows are reset. It does not forward packets; [Node.Rules] generates the
// forwarding rules.
//
//	           checks pass                  checks fail
//	initial ───────────────> healthy ────────────────────> unhealthy.draining
//	   │  checks fail           ^                                │ its interval
//	   └──────────────> unhealthy <──────────────────────────────┘
//	                            │ checks pass: healthy again
//	any ──Deregister──> draining ──deregistration delay──> unused (gone)
//
// Every balancer node checks every target, and the majority determines the target's state. A state
// change affects new flows only after a delay ([Propagation]). AWS users have measured half a minute
// for an unhealthy target, and two minutes for a deregistered one, regardless of its deregistration
// delay.
//
// # Guarantees
//
//  1. A target receives no new flows before it reaches the healthy threshold. Once it is unhealthy or
//     deregistered, it receives none after the propagation delay.
//  2. If no target is healthy, all targets receive flows.
//  3. Flows to unhealthy or deregistered targets are reset if and only if the target group is
//     configured to do so.
//  4. Isolating one zone does not make targets in other zones unhealthy.
//
// The package reads no clock and is not safe for concurrent use.
package balancer

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestTargetStatesMatchDiagram, TestNewFlowsFollowLate
//   - Guarantee 2: TestWithoutAHealthyTargetAllGetFlows
//   - Guarantee 3: TestFlowsAreResetAsConfigured
//   - Guarantee 4: TestMostCheckersDecide
