// Package onecs is a target of faults on AWS: the tasks of one ECS service.
//
// It changes nothing unless it is told to ([Config.Do]), and a service that does not carry
// the tag holdfast-chaos=allow is refused whatever it is told. It can
//
//   - stop tasks (StopTask: SIGTERM, then SIGKILL after the task's stopTimeout);
//   - replace all by a new deployment (UpdateService with forceNewDeployment), all at
//     once or one by one, by the deployment's percentages, which are put back;
//   - change the number of tasks, which is put back;
//   - take a task off the network by a security group without rules
//     ([Config.Quarantine]), and put it back. Security groups do not end connections
//     that are established and tracked: new ones fail.
//
// It has no SIGKILL, no SIGSTOP, and no cuts between two tasks, and does not know who
// leads: plans that need those are refused.
package onecs

// Tests for the statements in the package comment:
//
//   - Overview: TestAServiceWithoutTheTagIsRefused
