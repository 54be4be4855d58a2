// Package onecs injects faults into the tasks of one ECS service on AWS.
//
// It makes no changes unless [Config.Do] is set, and always rejects a service without the tag
// holdfast-chaos=allow. It supports these faults:
//
//   - Stopping tasks with StopTask, which sends SIGTERM, and SIGKILL after the task's stopTimeout.
//   - Replacing all tasks, together or one by one, using UpdateService with forceNewDeployment. The
//     deployment percentages are restored afterwards.
//   - Changing the number of tasks, which is restored afterwards.
//   - Killing, pausing and partitioning tasks, by running 'holdfast fault' in them through [Config.Exec].
//     The service must be deployed with Faults=true. These faults must not overlap.
//
// A method returns an error unless ECS or the task confirms its fault. A fault that stops tasks lasts until
// their status is STOPPED. Plans that require the identity of the leader are rejected.
package onecs

// Tests for the statements in the package comment:
//
//   - Overview: TestServiceWithoutTagIsRejected
