// Package scale measures how the cost of a cluster grows with its nodes and entity types. It runs whole nodes
// in virtual time, takes them through a list of events, and prints one line of counts for each:
//
//	go test -tags scale ./internal/dev/nodetest/scale -v -cpu 1 -timeout 1h -nodes 50 -types 10 -out results.jsonl
//
// The test fails if a call fails, or if a count is out of proportion to the event.
//
// The nodes have IDs as long as those on ECS. They find each other through a simulated ECS API with AWS's
// default rate limit, and receive 100 commands per second in total.
//
// With -nodes 100 -types 10, a run needs about five minutes of processor time. Set GOMEMLIMIT=7GiB for it. Nodes exit
// if they have not joined after 90 s, which real nodes do not, so add -throttle=false if the cluster does not form.
//
// Virtual time stands still while a node computes, so durations are lower limits, and no node is ever short of
// processor time. The processor times come from a profile. They omit system calls and most of the garbage
// collection, and a real node that is short of time would do its work in larger batches.
package scale
