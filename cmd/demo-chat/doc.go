// Command demo-chat runs a chat on Holdfast. Browsers connect to any node of a cluster. Rooms are distributed
// over the nodes, and survive the loss of any of them.
//
//	demo-chat dev          two nodes on this machine, behind one address
//	demo-chat serve        one node
//	demo-chat load         measures delivery latency with many clients
//	demo-chat healthcheck  for a container: is the node alive?
//
// The exit code is 0 on success, 2 for an invalid command line or configuration, and 1 for other failures.
// A node that shuts itself down uses the codes of package coordinatedshutdown.
package main
