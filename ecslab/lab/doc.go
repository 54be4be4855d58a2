// Package lab simulates ECS on Fargate and a Network Load Balancer on one Linux machine. It runs a
// service with the settings from its CloudFormation template, and injects faults.
//
//	clients (this program) ──> NLB nodes, one a zone ──> tasks: real processes in
//	                           (checks, flows, resets)    namespaces of their own
//	                                   ^                     │ metadata, credentials,
//	   template ──> scheduler ─────────┘                     │ protection, DNS, ECS API
//	   (desired, percents, breaker,   ^                      v
//	    zones, replacement)           └──────── the lab's state ──> timeline, logs
//
// The program must call [Enter] first. [New] builds the network, and [Lab.Run] runs the service until
// its context is done. All other methods may be called concurrently with Run.
//
// The pure packages internal/dev/lab/service and internal/dev/lab/balancer make the decisions of the scheduler and the load
// balancer. This package provides their clocks, processes and networking. See [The ECS lab compared
// with AWS] for a comparison with AWS.
//
// # Guarantees
//
//  1. The deployed service forms a cluster through the ECS API, and serves requests through the load
//     balancer.
//  2. Replacing all tasks with a maximum of 200% fails no request, with or without keep-alive
//     connections.
//  3. Failed components are replaced or repaired.
//  4. Nothing remains after the program exits, because the lab runs in private namespaces (see package
//     vpc).
//
// # Faults
//
// Every fault can be reverted. [Lab.Heal] reverts all of them, even after errors.
//
// [The ECS lab compared with AWS]: https://github.com/holdfast-go/holdfast/blob/main/ecslab/README.md
package lab

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestBankFormsAndServes
//   - Guarantee 2: TestRollingUpdateFailsNoRequest
//   - Guarantee 3: TestBrokenTasksAreReplacedOrRecover
