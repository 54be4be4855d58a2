// Package agent (for Holdfast's own use) simulates the ECS agent's endpoints for task metadata (version
// 4), task role credentials, scale-in protection and packet loss.
//
//	$ECS_CONTAINER_METADATA_URI_V4[/task|/stats|/task/stats]
//	169.254.170.2$AWS_CONTAINER_CREDENTIALS_RELATIVE_URI
//	$ECS_AGENT_URI/task-protection/v1/state                    GET, PUT
//	$ECS_AGENT_URI/fault/v1/network-packet-loss/ACTION         POST start, stop or status
//
// Like ECS, the lab serves each task separately at 169.254.170.2, in the task's network namespace. The
// endpoints are compatible with package ecstask, the client that nodes use.
//
// Handlers are safe for concurrent use.
package agent

// Tests for the statements in the package comment:
//
//   - Overview: TestNodeReadsItsTask, TestNodeProtectsItsTask
