// Package workflowtest tests workflows and the entities that they call. It uses virtual time and an
// in-memory store, so a workflow that sleeps for a month finishes almost immediately.
//
//	kit := workflowtest.New(t, transfer, accounts)
//	receipt, err := transfer.Run(ctx, kit, "order-7", Transfer{"alice", "bob", 100})
//
// # Where to start
//
//   - [New] returns a [Kit], which is a sharding.Router.
//   - [Kit.Advance] moves the clock forward.
//   - [Kit.CrashEverywhere] repeats a test with a crash before and after each write.
//   - [Kit.StrictWaits] suspends and replays workflows at each wait.
//   - [Replay] tests changed code against histories from production.
//
// # Time
//
// If New is called inside a testing/synctest bubble, the kit uses that bubble's clock and may be used
// from multiple goroutines. Otherwise the kit creates its own bubble. Its clock then advances only
// during calls to the kit, and those calls run one at a time.
//
// # Branches
//
// The test fails if a branch waits for another one with a channel or a lock instead of Run.Await. The
// goroutine of that branch may never exit, so in a bubble of your own, a panic follows the failure.
//
// # External services
//
// The kit does not simulate external services, so api.Post sends real requests through
// [net/http.DefaultTransport]. Replace that transport or your service's client for the duration of the
// test, or use holdfasttest.Cluster.Serve instead of this package.
package workflowtest
