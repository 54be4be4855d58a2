// Package task runs the processes of the laboratory at places of a VPC, and breaks them.
//
//	faults := task.NewFaults(network, nil)
//	p, err := task.Launch(task.Config{Name: "a", Image: image, Log: "a.log", Faults: faults}, place)
//	err = faults.Pause(ctx, "a") // as chaos.Pauser has it
//	err = p.Stop(ctx, time.Minute)
//
// The fleet, the stand-in for ECS and that for a Kubernetes node run their tasks with it, and embed
// [Faults]: what can be done to a task is the same everywhere.
//
// # Containers
//
// With an image such as that of [FromBinary] a process runs as on Fargate: alone as process 1 of its
// namespaces, on the root of its image, as the image's user. With [Here] it is a program of this
// machine.
//
//	Launch ──> the same program, as init ──exec──> the container's process
//	           (process, mount and host name namespaces,
//	            root from the image, resolver, user)
//
// That a process is number 1 shows what it would hide elsewhere: SIGTERM has no
// effect unless the program handles it, and a shell in between swallows it.
//
// # Guarantees
//
//  1. The process sees its image and nothing else of this machine but the mounts it is
//     given, which it shares.
//  2. A process that handles no SIGTERM is not ended by it, and is by SIGKILL.
//  3. Exit codes are those that ECS reports: 128 and the signal for one that was killed.
//  4. [Faults.Heal] ends all that was done to tasks.
//
// Needs root and the program nsenter. Call [Enter] first in main.
package task

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestATaskSeesItsImageOnly
//   - Guarantee 2: TestProcessOneIgnoresATermThatItDoesNotHandle,
//     TestAProcessThatDoesNotStopInTimeIsKilled
//   - Guarantee 3: TestExitCodesAreThoseOfECS
//   - Guarantee 4: TestWhatWasDoneToATaskEnds
