// Package load (for Holdfast's own use) sends requests to the demo bank at a constant rate and records
// their outcomes.
//
// A seed determines the requests. They are distributed round-robin over the ready endpoints, whose
// health is checked every 100 ms. Some requests reuse connections, and others open new ones.
//
// The load is an open loop, so a stalled service does not reduce the rate. Latency is measured from a
// request's scheduled time, and therefore includes queueing.
//
// Transport-level retries are disabled so that every attempt is recorded. One write in fifty repeats an
// earlier write with the same key, and the bank must return the original response.
//
// # Classes
//
//	ok        2xx
//	refused   4xx: rejected by the bank's rules, without any change
//	failed    did not run: the connection failed, or the response reports this
//	unknown   may have run: there was no response, or the response reports this
package load

// Tests for the statements in the package comment:
//
//   - Classes: TestRequestIsClassifiedAsClientSeesIt
