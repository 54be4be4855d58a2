// Package holdfasttest tests a program on a simulated cluster with injected
// faults. It runs complete nodes inside one test, with virtual time and an
// in-memory network and store. A seed determines the crashes, partitions, pauses
// and outages. Thousands of runs take minutes.
//
//	func TestNoSeatIsSoldTwice(t *testing.T) {
//		holdfasttest.Run(t, holdfasttest.Config{Runs: 100, StrictRetries: true, Entities: []sharding.Entity{concerts}}, func(c *holdfasttest.Cluster) {
//			for customer := range 20 {
//				c.Go(func(ctx context.Context) { book(ctx, c, customer) })
//			}
//			c.Hurt(30 * time.Second)
//			c.Heal()
//			wantEverySeatOnce(c)
//		})
//	}
//
// # Where to start
//
//   - [Run] calls a test function with a new [Cluster] for each seed.
//   - [Cluster.Go] starts a concurrent caller.
//   - [Cluster.Hurt] injects random faults, and [Cluster.Heal] removes them.
//   - [Cluster.Kill] and [Cluster.Cut] inject a specific fault.
//   - [Cluster.RunSchedule] runs a cron job, and [Cluster.Serve] simulates an external service.
//
// # Model
//
//	callers ──> Cluster ──┬─> node 0 ─┐
//	 (Go)     (balancer)  ├─> node 1 ─┼─> store
//	                      └─> node 2 ─┘
//
// Each node is created by holdfast.Start and has the same bootstrap, health checks
// and shutdown as in production. Only its environment is simulated. A killed node
// is replaced within seconds, as it would be by an orchestrator.
//
// A [Cluster] is a sharding.Router that acts like a load balancer: it sends each
// call through a random node. If that node dies, the caller gets an error that
// reports whether the call may have run. Read-only calls and calls with a command
// id are retried through another node. A Cluster is also a testing.TB.
//
// # Time
//
// Each run has its own testing/synctest bubble. Time is virtual, including
// time.Sleep and time.Now, and advances only when every goroutine in the run is
// blocked on another goroutine or on a timer. Code in a run must therefore not
// wait for anything external, such as a socket, a file written by another process,
// or a channel created before the run. If it does, the run fails and prints the
// stack of the blocked goroutine. Goroutines started by the program must exit when
// their node stops or their context is done.
//
// All nodes in a run share entity types and package variables. Entities, reminders
// and effects should use sharding.RouterOf(ctx) to call other entities, and
// holdfast.NodeOf(ctx) to access topics.
//
// # Failures
//
// A failed run prints its seed, a command to reproduce it, and a history of the
// faults and of each caller's results. The seed determines the faults and the node
// that each call goes through. It does not control the Go scheduler or Raft
// elections, so the command repeats the run several times.
//
// In addition to the test's own checks, a run fails if a durable entity breaks the
// rules of package persistence: a command must not modify the state passed to it,
// and Apply must be deterministic. It also fails if a caller waits for a workflow whose
// branches cannot continue, for example because one waits for a channel.
package holdfasttest
