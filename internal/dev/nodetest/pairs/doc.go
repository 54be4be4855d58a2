// Package pairs tests that no ordinary event, or pair of events, stops a cluster or causes a wrong result. It runs
// complete nodes in virtual time. Its tests need the build tag pairs, and run in the long step pairs.
//
// A cell is a pair of events, with a name of the form NODES/FIRST/SECOND/OFFSET/SEED. Its seed selects the victims, but not the
// schedule of the goroutines. There are 3,600 cells, and each takes one or two seconds of processor time, so a run
// takes a sample. The environment variable SEED selects it.
//
//	go test -tags pairs -v ./internal/dev/nodetest/pairs -sample 60
//	go test -tags pairs -v ./internal/dev/nodetest/pairs -match '^2/store-down/' -offsets random
//	go test -tags pairs -v ./internal/dev/nodetest/pairs -cell 2/store-down/crash-leader/3s/975 -log info
//
// To add an event, add a line to events_test.go.
//
// # Model
//
//   - The service has accounts with command IDs and retrying clients, a transaction, a reminder, a workflow, a reaction,
//     a singleton, and in-memory rooms with HandoffTransfer. Its clients send about nine calls per second.
//   - The platform balances the tasks over three zones, replaces a lost one after 30 s, and kills one 120 s after
//     SIGTERM. It reports an exit as evidence after 15 s, but never the loss of a host.
//   - New clusters are disabled after the first start. When no member is left, an operator enables them immediately.
//   - The store can fail, hang or be slow. A call that hangs fails after 12 s, as with PostgreSQL.
//
// # Classes
//
// Work is stalled if it is late by more than 2 s, or 15 s while the store is slow. A stall is unavoidable while the
// store or the network is down, while the events have left no node, and for 5 s after these periods and after each
// failure.
//
// These classes of cells fail the test:
//
//	wrong   A reply or a total is wrong, or the singleton ran after its successor.
//	never   The cluster has not recovered after six minutes.
//	killed  A shutdown exceeded the stop timeout.
//	blind   The status reported no problem although work had been stalled for 15 s.
//	kit     Package holdfasttest has failed the run.
//
// These fail it unless a limit in the manual explains them (see limits_test.go):
//
//	exit    A node exited although no event had stopped it, or silenced it for 8 s.
//	person  The last members exited, so that the operator had to enable a new cluster.
//
// These are only counted:
//
//	outage  Calls stalled for more than 5 s beyond the unavoidable.
//	late    Only background work did.
//	states  A room lost its state although no event had singled out its node.
//	stale   The status reported a problem 30 s after the recovery.
//
// # Limits
//
//   - Package holdfasttest cannot add nodes. A cell therefore starts with spare nodes and stops them. Their next
//     processes wait in Config.Configure until the platform needs them.
//   - It cannot break discovery either. The event discovery-down delays new tasks and fails requests for evidence, which is
//     equivalent because members do not use discovery.
//   - A paused process is separated from the network and the store, but its goroutines keep running.
//   - The address of an exited task refuses connections, whereas on Fargate it soon becomes silent.
//   - There is no task protection and no deregistration delay. Clients call the nodes directly, not over HTTP.
package pairs
