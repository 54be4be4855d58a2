// Package vpc simulates a small virtual private cloud with network faults on one Linux machine. It has
// zones, a router, and an address for each task, like ECS with awsvpc networking.
//
//	the program itself          task       task          task
//	(client, 10.77.9.2)        10.77.1.2  10.77.1.3     10.77.2.2
//	       │                       └────┬────┘             │
//	       │                         zone 1             zone 2      zone 3     bridges
//	       └──────────── router ────────┴──────────────────┴──────────┘
//	                     every packet passes here, and cuts drop it here
//
// [Enter] re-executes the program in private mount, network and process namespaces, and [New] builds
// the network inside them. The host is not modified. The program is process 1 of its namespaces, so
// whenever it exits, the kernel kills its children and removes the network.
//
// The package requires root and the programs that [Missing] reports.
//
// # Faults
//
// As on AWS, a partition drops packets silently. The router sends no ICMP errors, and address
// resolution cannot fail because the router knows the link address of each task. Traffic within a zone
// also passes through the router, so any two tasks can be separated.
//
//   - [OneWay] and [Between] separate sets of tasks or zones. Both sides of Between can still reach
//     tasks that are in neither set.
//   - [Zone.Prefix] selects all tasks of a zone, and [VPC.Others] selects the other zones and this
//     program.
//   - [VPC.Vanish] disconnects a task while its processes keep running.
//   - [VPC.Slow] delays or drops packets on selected paths. It uses a TUN device and the firewall,
//     because netem is often unavailable in containers.
//   - [VPC.Refuse] is the only fault that is not silent: it rejects connections to running tasks.
//   - [VPC.Uncut] and [VPC.Return] revert individual faults, and [VPC.Heal] reverts all of them.
//
// The resolver and the APIs have addresses in a separate network ([Services]), so they can be made
// unreachable without affecting clients.
//
// Killing a process does not silence its address, which then refuses connections.
//
// # Guarantees
//
//  1. Partitions are silent and apply in the requested direction, even within a zone.
//  2. A disconnected task is silent, and Heal restores it unchanged.
//  3. Delay and loss affect only the requested paths and directions.
//  4. Nothing remains after the program is killed.
//
// # Concurrency
//
// All methods are safe for concurrent use.
package vpc

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestCutsAreSilent, TestOneWayCutsLetTheOtherWayThrough
//   - Guarantee 2: TestVanishedTaskIsSilentAndComesBack
//   - Guarantee 3: TestSlowLinkIsSlowAndOthersAreNot, TestLossyLinkLosesItsShare
//   - Guarantee 4: TestKilledProgramLeavesNoProcesses
