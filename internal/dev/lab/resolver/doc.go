// Package resolver (for Holdfast's own use) is the lab's DNS server. It resolves Cloud Map and load
// balancer names as Route 53 does.
//
// A response has at most eight addresses ([MaxAnswers]), in varying order. A name without addresses
// gets an empty response, and an unknown name gets NXDOMAIN. [Server.Hold] freezes the current records,
// and [Server.Silence] stops all responses.
//
// [Server] is safe for concurrent use.
package resolver

// Tests for the statements in the package comment:
//
//   - Overview: TestResponseHasAtMostEightAddresses
