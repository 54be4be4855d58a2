// Package coordinatedshutdown shuts down a process in ordered phases within one
// overall deadline.
//
// A node runs the phases once, when it stops. A program adds its own steps as
// tasks:
//
//	_, err := node.CoordinatedShutdown().AddTask(coordinatedshutdown.BeforeServiceUnbind, "pause the queue", 0, consumer.Pause)
//
// # Where to start
//
//   - [Shutdown.AddTask] adds a step to a phase.
//   - [Config] sets the deadline and changes or adds phases. A node takes it
//     from holdfast.Config.Shutdown.
//   - [New] and [Shutdown.Run] are for processes that have no node.
//
// # Phases
//
// The standard phases and their timeouts are:
//
//	before-service-unbind             60 s   not ready; move shards away, keep serving
//	service-unbind                     2 s   no new connections
//	service-requests-done             10 s   requests in flight
//	service-stop                       3 s
//	before-cluster-shutdown            3 s
//	cluster-sharding-shutdown-region  10 s   stop regions, hand off remaining shards
//	cluster-leave                      3 s
//	cluster-exiting                    3 s
//	cluster-exiting-done               2 s
//	cluster-shutdown                   3 s
//	before-actor-system-terminate      3 s   stores and clients
//	actor-system-terminate             3 s
//	                                 ─────
//	                                 105 s   of a deadline of 110 s, of the 120 s of Fargate
//
// The names and order are the same as in Akka. The timeouts differ, because 5 s is
// too short to wait for a load balancer. The first phase moves shards and waits
// for the load balancer concurrently. See [Merge] for how Config.Phases changes or
// adds phases.
//
//	            AddTask            AddTask, for later phases
//	               │                  │
//	New ─▶ [ phases, tasks ] ─Run─▶ phase ─▶ phase ─▶ … ─▶ ended: one log line, Report
//	                                  │ tasks in parallel,
//	                                  │ each with its own deadline
//	                                  ▼
//	                  failed, overdue: reported, the run continues (Abort: it ends)
//
// # Exit codes
//
// A program should exit with [Reason.ExitCode], or at least with a nonzero code if
// Run returned an error. This package never exits the process, except that
// [Shutdown.Signals] calls the exit function passed to it.
//
//	requested            0   the program requested the shutdown
//	terminated           0   SIGTERM
//	interrupted          0   SIGINT
//	cluster-leaving      0   an operator or another node asked this node to leave
//	cluster-downing     10   the cluster declared this node down
//	quorum-lost         11   the cluster must not continue without its quorum
//	join-failed         12   no cluster found or formed in time
//	incompatible        13   settings or version differ from the cluster's
//	bind-failed         14   the node could not listen on an address
//	store-lost          15   the durable store is unreachable
//	internal            16   a bug
//	superseded          17   a newer generation of the cluster runs without this node
//	dissolved           18   the split-brain resolver stopped the majority side
//	management-failed   19   the node could not listen on the management address
//	                   130   second SIGINT
//
// Config.Reasons overrides exit codes and adds custom reasons.
// [Compared with Akka and Pekko] lists the differences from Akka.
//
// # Concurrency
//
// All methods are safe for concurrent use. Each task runs in its own goroutine.
// Everything else runs in the goroutine that first calls Run.
//
// # Guarantees
//
//  1. Invalid settings are rejected at startup rather than during shutdown. This covers phases whose
//     sum exceeds the deadline, a task longer than its phase, and a deadline beyond the platform's stop
//     timeout, if that is known.
//
//  2. Phases run one at a time, and each finishes within its timeout even if a task hangs.
//
//  3. A run finishes within Config.Deadline even if tasks hang, and reports the duration of
//     each phase.
//
//  4. There is only one run, and all callers get its result.
//
//  5. A task's context expires before its phase does, by 5% of the phase and at most 250 ms. A task
//     that returns within that margin is not reported as hung.
//
//  6. A panic in a task or hook is treated like an error.
//
//  7. The run waits for components registered with AddTermination to stop. It does not call
//     stop for one that has already stopped.
//
// A task that ignores its context may never return. When its phase times out, the
// run continues without it and lists it in the log and in [Report.Hung]. Only the
// goroutines of such tasks can outlive Run.
//
// [Compared with Akka and Pekko]: https://github.com/holdfast-go/holdfast/blob/main/docs/how-to/coming-from-akka.md#differences-in-behavior
package coordinatedshutdown

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestBudgetErrorNamesPhasesAndTimeouts, TestAddTaskRefusesInvalidTasks,
//     TestDeadlineBeyondStopTimeoutIsRefused
//   - Guarantee 2: TestHungTaskDelaysOnlyItsPhase
//   - Guarantee 3: TestDeadlineAndCtxEndRun, TestRunNeverExceedsDeadline,
//     TestPhasesRunInOrderAndTasksInParallel
//   - Guarantee 4: TestConcurrentRunsShareResult
//   - Guarantee 5: TestTaskEndsSlightlyBeforeItsPhase, TestHungTaskDelaysOnlyItsPhase
//   - Guarantee 6: TestRunContinuesAfterFailures, TestPanickingHooksDoNotStopRun
//   - Guarantee 7: TestActorTerminationCases
