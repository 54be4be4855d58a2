// Package agent serves what a task asks of the machine that it runs on: the task
// metadata of version 4, credentials of the task role, and the protection of the
// task from being scaled in.
//
//	$ECS_CONTAINER_METADATA_URI_V4[/task|/stats|/task/stats]
//	169.254.170.2$AWS_CONTAINER_CREDENTIALS_RELATIVE_URI
//	$ECS_AGENT_URI/task-protection/v1/state                    GET, PUT
//
// ECS serves it at 169.254.170.2 to each task by itself; so does the lab, in the task's own
// network namespace. It is tested against package ecstask, which is what a node asks it
// with.
//
// Handlers are safe for concurrent use.
package agent

// Tests for the statements in the package comment:
//
//   - Overview: TestANodeReadsItsTask, TestANodeProtectsItsTask
