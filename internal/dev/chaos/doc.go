// Package chaos injects faults into a service under load, and then checks that its guarantees held.
//
//	nemesis: a plan of faults ──▶ Target ◀── load: requests, each with a record
//	                                │                      │
//	                     histories in its store ──▶ check ◀┘──▶ report
//
// A [Target] is the environment that runs the service: local processes in network namespaces (package
// onvpc), the same behind a load balancer (internal/dev/lab/labtarget), or a service on AWS (package onecs).
//
// The command "chaos run" tests the demo bank, and "chaos test" tests your own service.
package chaos

// TestBankSurvivesFaults runs "demo-bank dev", which is three processes behind a proxy. It does not need
// root. It performs these steps in order:
//
//  1. Kill the leader (SIGKILL).
//  2. Pause the leader (SIGSTOP) for longer than the other nodes wait for it, and then resume it.
//  3. Ask a node to leave (SIGTERM). No request may fail.
//  4. Kill all nodes simultaneously.
//  5. Stop the cluster gracefully, and restart it with the same data.
//
// Between faults, it waits until every node is a ready voter and the shards are balanced. It therefore
// covers the loss of one node, but not of two simultaneously.
//
// TestEverySenderKeepsItsOrder runs five nodes, three of them in separate processes. Senders number
// their messages to each entity, and entities write each message to a file before replying. The
// processes leave, or are killed while idle, while handing off or receiving shards, or just after
// joining. The test then checks that messages ran in order and at most once, that each shard assignment
// had one process, and that every reply and error correctly reported whether the message ran. Every
// missing tell must have been counted as lost, and graceful departures must lose none.
// TestCheckOrderFindsViolations tests the checker.
//
// TestTransactionsStaySerializable runs the same five nodes on one SQLite file. Eight callers send
// transfers and audits across six accounts while processes are killed, paused and replaced. Package
// internal/dev/sim/serial then checks that the transactions are atomic and have a serial order.
//
// The tests read these environment variables:
//
//   - HOLDFAST_CHAOS_KILLS is the number of nodes to kill, alternating between a member and the leader.
//     Two nodes are then paused and three leave. The default is one fault of each kind.
//   - HOLDFAST_CHAOS_ORDER is how long the senders run, such as 10m. The default covers one departure
//     and two kills.
//   - HOLDFAST_CHAOS_TRANSACT is how long transactions run. The default covers three faults.
//   - HOLDFAST_CHAOS_REPORT is the report file. The nodes' output goes to the same path with the suffix
//     .log.
