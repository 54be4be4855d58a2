// Package resolver is the DNS server of the lab: Cloud Map's and the load
// balancer's names, as Route 53 answers them.
//
// An answer has at most eight addresses ([MaxAnswers]), in an order of its own. A name that
// exists without an address has an empty answer, one that does not is NXDOMAIN.
// [Server.Hold] goes on with the answers of that moment, and [Server.Silence] answers
// nothing.
//
// [Server] is safe for concurrent use.
package resolver

// Tests for the statements in the package comment:
//
//   - Overview: TestAnAnswerHasAtMostEightAddresses
