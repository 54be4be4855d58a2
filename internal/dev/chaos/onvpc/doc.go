// Package onvpc (for Holdfast's own use) runs the demo bank as a local chaos target. Each node is a
// process in a task of a [github.com/holdfast-go/holdfast/ecslab/vpc.VPC].
//
// A [github.com/holdfast-go/holdfast/ecslab/fleet.Fleet] spreads the nodes over the zones and replaces
// nodes that exit, as ECS does. Clients connect directly to ready nodes, without a load balancer, ECS
// API or DNS. This package adds faults in the database server, the certificate and the application.
package onvpc
