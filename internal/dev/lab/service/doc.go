// Package service models the ECS service scheduler. It decides which tasks to start and stop, and the
// caller executes the decisions.
//
//	tasks, time ──Step──> start a task in zone 2, stop task x because …
//
//	       Deploy                 all new tasks healthy, no old one left
//	  ───────────────> IN_PROGRESS ──────────────────────────────> COMPLETED
//	                        │ too many tasks of it failed
//	                        v
//	                     FAILED ──rollback──> a deployment of the last one that completed
//
// A deployment keeps at least the minimum percentage of the desired tasks healthy, and runs at most the
// maximum percentage. A task is healthy if it passes the checks of both the container and the load
// balancer. If either reports it as unhealthy after the grace period, it is replaced. The replacement
// starts first if the maximum allows it. New tasks are placed in the zone with the fewest tasks.
//
// # Guarantees
//
//  1. The controller never reduces the healthy tasks below the minimum, and never exceeds the maximum.
//  2. A deployment whose tasks fail is rolled back.
//  3. Dead and unhealthy tasks are replaced.
//  4. Deployments and scale-ins do not stop protected tasks.
//
// Ties may be broken differently than on AWS, which does not document its rule.
package service

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestBoundsOfDeploymentHold
//   - Guarantee 2: TestCircuitBreakerRollsBack
//   - Guarantee 3: TestDeadTaskIsReplaced, TestReplacementStartsBeforeUnhealthyTaskStops
//   - Guarantee 4: TestProtectedTaskIsNotScaledIn
