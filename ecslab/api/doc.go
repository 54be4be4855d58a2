// Package api serves the AWS APIs that nodes and operators of the lab ask, by the
// JSON protocol that the SDKs speak: ECS, Cloud Map's DiscoverInstances, and the
// Systems Manager's GetParameter(s).
//
//	unmodified SDK ──AWS_ENDPOINT_URL──> [Server] ──> [Backend]: the lab
//
// Answers are as the API's: pages, failures instead of errors for tasks that are
// not known, error codes by name. They may be old, each caller's by a time of its
// own; and [Switches] refuse requests as throttled or denied, or let them wait.
//
// # Guarantees
//
//  1. The SDK understands it.
//  2. Switches do what AWS would.
//
// Signatures are not checked. [The ECS lab compared with AWS] tells what else is not like
// AWS.
//
// [Server] is safe for concurrent use.
//
// [The ECS lab compared with AWS]: https://github.com/holdfast-go/holdfast/blob/main/docs/reference/lab.md
package api

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestTheSDKUnderstandsWhatIsServed
//   - Guarantee 2: TestSwitchesRefuseAsAWSDoes
