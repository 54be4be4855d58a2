// Package lab is a stand-in for ECS on Fargate and a Network Load Balancer, on one
// Linux machine: what runs a service there, with the settings of its CloudFormation
// template, and what can go wrong with it.
//
//	clients (this program) ──> NLB nodes, one a zone ──> tasks: real processes in
//	                           (checks, flows, resets)    namespaces of their own
//	                                   ^                     │ metadata, credentials,
//	   template ──> scheduler ─────────┘                     │ protection, DNS, ECS API
//	   (desired, percents, breaker,   ^                      v
//	    zones, replacement)           └──────── the lab's state ──> timeline, logs
//
// [New] builds the network, [Lab.Run] runs the service until its context ends, and
// all other methods may be called meanwhile. The program must call [Enter] first.
//
// The decisions are in pure packages: ecslab/service for the scheduler, ecslab/balancer for
// the load balancer; this package has their clocks, processes and packets.
// [The ECS lab compared with AWS] tells what is like AWS and what is not.
//
// # Guarantees
//
//  1. The deployed service forms a cluster by the ECS API and serves through the load
//     balancer.
//  2. Replacing all tasks at 200 % fails no request, with connections kept and without.
//  3. What is broken is replaced or healed.
//  4. Nothing of it is left when the program ends: it is all in namespaces of its own
//     (package vpc).
//
// # Faults
//
// Each fault has an end, and [Lab.Heal] ends all of them, also after errors.
//
// [The ECS lab compared with AWS]: https://github.com/holdfast-go/holdfast/blob/main/docs/reference/lab.md
package lab

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestTheBankFormsAndServes
//   - Guarantee 2: TestARollingUpdateFailsNoRequest
//   - Guarantee 3: TestWhatIsBrokenIsReplacedOrHealed
