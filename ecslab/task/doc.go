// Package task runs the lab's processes in a VPC and injects faults into them.
//
//	faults := task.NewFaults(network, nil)
//	p, err := task.Launch(task.Config{Name: "a", Image: image, Log: "a.log", Faults: faults}, place)
//	err = faults.Pause(ctx, "a") // as chaos.Pauser has it
//	err = p.Stop(ctx, time.Minute)
//
// The fleet, the ECS lab and the simulated Kubernetes node all use this package and embed [Faults], so
// they support the same task faults.
//
// # Containers
//
// With an image, such as one from [FromBinary], a process runs as it does on Fargate: as process 1 of
// its own namespaces, with the image's root directory and user. With [Here], it runs as an ordinary
// local program.
//
//	Launch ──> the same program, as init ──exec──> the container's process
//	           (process, mount and host name namespaces,
//	            root from the image, resolver, user)
//
// Running as process 1 exposes signal handling bugs. SIGTERM has no effect unless the program handles
// it, and a wrapping shell does not forward it. With [Config.Init], an init process is process 1 instead.
//
// # Guarantees
//
//  1. The process sees only its image and the configured mounts, which it shares with the host.
//  2. A process without a SIGTERM handler ignores that signal, and is stopped by SIGKILL.
//  3. Exit codes are the same as on ECS. A killed process reports 128 plus the signal number.
//  4. [Faults.Heal] reverts all task faults.
//
// The package requires root and nsenter. Call [Enter] at the start of main.
package task

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestTaskSeesItsImageOnly
//   - Guarantee 2: TestProcessOneIgnoresUnhandledSIGTERM,
//     TestProcessKilledAfterStopTimeout
//   - Guarantee 3: TestExitCodesAreThoseOfECS
//   - Guarantee 4: TestFaultsOfTaskAreUndone
