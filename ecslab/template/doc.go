// Package template extracts the ECS and load balancer settings from a service's CloudFormation
// template, so that the lab tests the configuration that is deployed.
//
//	service.yaml ──Load──> every resource, resolved ──> [Stack]: task definition,
//	 + parameters                                        service, target group
//
// It resolves Ref, GetAtt, Sub, If, Equals, Not, And, Or, Join, resource conditions and AWS::NoValue.
// It performs no I/O and keeps no state.
//
// # Guarantees
//
//  1. The returned values match the template.
//  2. Parameters that CloudFormation would reject are rejected.
//  3. An unsupported construct causes an error that includes the line number.
package template

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestDeployedTemplateIsParsed
//   - Guarantee 2: TestParametersAreCheckedAsCloudFormationDoes
//   - Guarantee 3: TestUnknownInputIsRejected
