// Package template reads the CloudFormation template of a service and says what
// ECS and the load balancer would be told: so that what the lab tests is what is
// deployed.
//
//	service.yaml ──Load──> every resource, resolved ──> [Stack]: task definition,
//	 + parameters                                        service, target group
//
// It resolves Ref, GetAtt, Sub, If, Equals, Not, And, Or and Join, conditions of
// resources, and AWS::NoValue. Anything else is an error that names the line: a
// template that the lab cannot read is not tested by it.
//
// Guarantees
//
//  1. The values are those of the file.
//  2. A parameter that CloudFormation would refuse is refused.
//  3. What is not understood is an error.
//
// The package does no I/O and keeps no state.
package template

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestTheTemplateThatIsDeployedIsRead
//   - Guarantee 2: TestParametersAreCheckedAsCloudFormationDoes
//   - Guarantee 3: TestWhatIsNotUnderstoodIsAnError
