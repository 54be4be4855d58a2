// Package load sends requests to a bank at a constant rate, and keeps a record of
// each.
//
//	target ── endpoints ──▶ asked for their health every 100 ms
//	                             │ ready ones in turn
//	seed ── n-th request ──▶ sent when it is due, whether or not others are answered
//	                             │
//	                          Record: due, sent, done; class; who answered
//
// The loop is open: a service that stands still does not slow the load down, and
// latencies are counted from when a request was due, so that what waits is seen.
// Connections are kept alive for some requests and made anew for others.
//
// Nothing is sent twice without a record: the transport's own repeats are off. One
// write in fifty is one of before, under its key, which the bank must answer as it
// did then.
//
// # Classes
//
//	ok        2xx
//	refused   4xx: the bank's rules; it has not changed anything
//	failed    certainly not run: no connection, or the answer says so
//	unknown   may have run: no answer, or it says so
package load

// Tests for the statements in the package comment:
//
//   - Classes: TestARequestIsClassedByWhatItsClientKnows
