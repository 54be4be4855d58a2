// Package pacing slows down the start of HTTP requests while they endanger a node's session.
//
// The Go scheduler has no priorities, so a heartbeat waits behind every request that has arrived before it. A [Pacer]
// keeps that wait short. It limits the requests that start in one round, which is the time that an event needs to pass
// through the network poller and the run queue. A round of an idle process takes microseconds, so pacing leaves no
// processor unused unless the session is about to expire. Turns are never returned, so long requests do not block others.
//
// # Model
//
//	      late renewal and long run queue, or very long run queue
//	off ───────────────────────────────────────────────────────────▶ fewest turns ◀──┐
//	 ▲                                                                    │          │ harmed again
//	 └──────────────────────── the turns double each second ◀─────────────┘──────────┘
//
// A late renewal alone does not start pacing, because pacing cannot help against an election or a slow network.
//
// A few dozen expensive requests can also cost a node its session. If the session is about to expire although the run
// queue is short, a throttle therefore adapts the turns to the duration of the rounds. It gives up if even the fewest
// turns do not shorten the queue.
//
// Goroutines that compute make every round long, so the same number of turns admits fewer requests per second. To limit
// that harm, a Pacer admits the rate from before pacing started, unless the session is about to expire.
//
// # Concurrency
//
// A Pacer is safe for concurrent use. It runs one goroutine while callers are waiting.
package pacing
