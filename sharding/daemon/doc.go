// Package daemon runs a fixed number of background processes across the nodes of a
// cluster. Each process runs on one node at a time. A singleton is a daemon with
// one process:
//
//	poller := daemon.Singleton(daemon.Config{Name: "poller", Run: poll})
//	node, err := holdfast.Start(ctx, holdfast.Config{Entities: []sharding.Entity{poller, …}})
//
// # Where to start
//
//   - [Singleton] declares one process for the whole cluster.
//   - [New] declares multiple processes that share the work.
//   - [Handle] adds a method for calling a process.
//   - [Process] identifies the running process and reports whether it may still
//     act.
//
// # Model
//
// A daemon with n processes is an entity type with n shards, and process i is entity "i"
// in shard i. A process is assigned to a node and moved like any other entity. Unlike
// other entities, it starts as soon as a node receives its shard and is never passivated.
//
//	shard runs here ──> Start ──> Run(ctx, p) ──returns, panics──> backoff ──┐
//	                                ▲  │                                     │
//	                                └──┼─────────────────────────────────────┘
//	      moves, node leaves ──────────┤ ctx canceled; Run has StopTimeout to return
//	      session lost, shard taken ───┘
//
// Run has its own goroutine, and a second goroutine supervises it. Methods added
// with Handle run concurrently with Run, one call at a time.
//
// # Failures
//
// A node may run processes only while it has a session, a time-limited permission that it
// keeps renewing. If the node loses its session, ctx is canceled with ErrNotValid. If the
// node regains a session and still owns the process, Run is restarted immediately.
//
// After a crash, Run starts on its next node only when the session of the crashed node has
// expired, because a firewall can make a running node look crashed. That takes about 3 s.
//
// A Run that exceeds StopTimeout is reported as abandoned. Within the same assignment,
// the node does not start Run again until the abandoned Run has returned.
//
// A goroutine cannot be killed. If Run ignores ctx or its node is paused, Run may
// therefore still be running when the process starts on another node. To protect an
// action that must not happen twice:
//
//   - Call Process.Valid just before the action.
//   - Send Process.Generation and Process.Epoch with the action. The receiver should
//     reject a pair that is lower than the highest pair it has seen.
//
// Writes to entities already have this protection.
//
// # Changing the number of processes
//
// A rolling update may change Count. The old count stays in effect until the last old
// node leaves. Until then, updated nodes behave as follows:
//
//   - If the new count is larger, they run processes under the old count.
//   - If the new count is smaller, they run no processes.
//
// When the last old node leaves, all processes stop. The new set of processes then starts
// with newer epochs. The two sets never overlap, so Process.Count is valid until ctx is
// canceled.
//
// # Guarantees
//
//  1. A process runs on the node that holds its shard and a session. ctx is canceled within 25 ms after
//     the node loses either, unless the node is paused.
//  2. After a move or a crash of its node, a process runs elsewhere with a newer epoch.
//  3. During a move, Run returns on the old node before it starts on the new one, unless it
//     exceeds one of the limits described at Config.StopTimeout, which is reported.
//  4. A Run that returns or panics is restarted after a backoff.
package daemon

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestEachProcessRunsOnceAndTheyAreSpread,
//     TestProcessPausesWithoutSession
//   - Guarantee 2: TestProcessRestartsAfterNodeCrash,
//     TestProcessesMoveFromLeavingNode
//   - Guarantee 3: TestMovingProcessNeverOverlaps,
//     TestHungProcessIsAbandoned
//   - Guarantee 4: TestProcessRestartsWithBackoff
