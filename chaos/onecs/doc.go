// Package onecs injects faults into the tasks of one ECS service on AWS.
//
// It makes no changes unless [Config.Do] is set, and always rejects a service without the tag
// holdfast-chaos=allow. It supports these faults:
//
//   - Stopping tasks with StopTask, which sends SIGTERM, and SIGKILL after the task's stopTimeout.
//   - Replacing all tasks, together or one by one, using UpdateService with forceNewDeployment. The
//     deployment percentages are restored afterwards.
//   - Changing the number of tasks, which is restored afterwards.
//   - Isolating a task temporarily with a security group that has no rules ([Config.Quarantine]). New
//     connections fail, but established, tracked connections stay open.
//
// It rejects plans that require SIGKILL, SIGSTOP, a partition between two tasks, or the identity of the
// leader.
package onecs

// Tests for the statements in the package comment:
//
//   - Overview: TestServiceWithoutTagIsRejected
