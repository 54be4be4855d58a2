// Package ecs discovers nodes by listing the tasks of Amazon ECS services:
//
//	found, err := ecs.New(ctx, ecs.Config{Cluster: "production", Services: []string{"bank"}})
//
// The task role needs the ecs:ListTasks and ecs:DescribeTasks permissions.
//
// A task is a candidate if it is running or starting, has all configured tags, and
// has its own IP address. The last condition requires the awsvpc network mode,
// which Fargate always uses. Tasks with other modes are skipped and counted in a
// warning. Sidecars make no difference, because all containers in a task share its
// address. Set Config.Container to skip tasks that lack a particular container.
//
// A service that does not exist is skipped with a warning, unless all services are missing.
// A node without a store can then join a cluster but not form one, because a misspelled
// name could hide a running cluster.
//
// Results are cached for Config.PollingInterval. SDK retries are disabled because
// package bootstrap retries until the node has joined a cluster.
package ecs
