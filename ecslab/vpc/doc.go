// Package vpc makes a small virtual private cloud on one Linux machine: zones, a
// router, and tasks that each have an address of their own, as on ECS with awsvpc
// networking; and it cuts what connects them.
//
//	the program itself          task       task          task
//	(client, 10.77.9.2)        10.77.1.2  10.77.1.3     10.77.2.2
//	       │                       └────┬────┘             │
//	       │                         zone 1             zone 2      zone 3     bridges
//	       └──────────── router ────────┴──────────────────┴──────────┘
//	                     every packet passes here, and cuts drop it here
//
// [Enter] starts the program a second time in mount, network and process
// namespaces of its own; [New] builds the network in there. Nothing outside is
// touched. The program is process 1 of its namespaces: when it ends, for whatever
// reason, the kernel kills all it has started and takes the network away.
//
// Needs root, and the programs that [Missing] names.
//
// # Faults look as they do on AWS
//
// A packet that is cut is dropped without a word: the router sends no ICMP errors,
// and knows the link address of each task, so that no lookup fails either. Also
// tasks of one zone reach each other by the router only, as a VPC routes every
// packet, so that any task can be cut from any other.
//
//   - [OneWay] and [Between] cut sets of tasks and zones from each other; both
//     halves of Between still see who is in neither: a bridge.
//   - [Zone.Prefix] cuts all tasks of a zone, [VPC.Others] names all but one's own.
//   - [VPC.Vanish] takes the cable out of a task; its processes go on.
//   - [VPC.Slow] delays or loses packets of some ways, without netem, which kernels
//     in containers often lack: the firewall loses them, and a TUN device of this
//     program holds them back.
//   - [VPC.Refuse] is the exception: it rejects connections to running tasks.
//   - [VPC.Uncut] and [VPC.Return] end these, [VPC.Heal] all of it.
//
// The program itself also has addresses for a resolver and for APIs, in a network
// of their own ([Services]), so that they can be cut from tasks while clients are
// not.
//
// A process that is killed is another thing: its address still answers, by
// refusing connections.
//
// # Guarantees
//
//  1. Cuts are silent, in the direction asked for, also inside a zone.
//  2. A task that vanished is silent, and is back as it was after Heal.
//  3. Slow and lossy ways are so in the direction asked for, others are not.
//  4. When the program is killed nothing is left.
//
// # Concurrency
//
// All methods are safe for concurrent use.
package vpc

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestCutsAreSilent, TestOneWayCutsLetTheOtherWayThrough
//   - Guarantee 2: TestAVanishedTaskIsSilentAndComesBack
//   - Guarantee 3: TestASlowLinkIsSlowAndOthersAreNot, TestALossyLinkLosesItsShare
//   - Guarantee 4: TestNothingIsLeftOfAKilledProgram
