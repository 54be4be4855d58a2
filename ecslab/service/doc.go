// Package service decides as the ECS service scheduler does: which tasks to start
// and which to stop. It acts on nothing.
//
//	tasks, time ──Step──> start a task in zone 2, stop task x because …
//
//	       Deploy                 all new tasks healthy, no old one left
//	  ───────────────> IN_PROGRESS ──────────────────────────────> COMPLETED
//	                        │ too many tasks of it failed
//	                        v
//	                     FAILED ──rollback──> a deployment of the last one that completed
//
// A deployment keeps at least minimum percent of the desired tasks healthy, and
// runs at most maximum percent of them. A task is healthy when the container's
// check and the load balancer say so; one that either calls unhealthy after the
// grace period is replaced, by a task that is started first if there is room. New
// tasks go where the fewest are. A protected task is not stopped by a deployment
// or a scale-in.
//
// # Guarantees
//
//  1. Never fewer healthy tasks than the minimum by the controller's own doing, and never
//     more than the maximum.
//  2. A deployment whose tasks fail is given up and rolled back.
//  3. A dead task is replaced, and so is an unhealthy one.
//  4. Protected tasks are left alone.
//
// Not guaranteed: the choice among equals is that of this package; AWS does not
// tell its own.
package service

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestTheBoundsOfADeploymentHold
//   - Guarantee 2: TestTheCircuitBreakerRollsBack
//   - Guarantee 3: TestADeadTaskIsReplaced, TestAnUnhealthyTaskIsReplacedByOneThatIsStartedFirst
//   - Guarantee 4: TestAProtectedTaskIsNotScaledIn
