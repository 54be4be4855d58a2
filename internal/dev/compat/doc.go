// Package compat tests the two compatibility promises against earlier releases.
//
// The directory testdata has the stores that each release has written. They are never changed. CONTRIBUTING.md describes
// how to add a release.
//
//  1. A program that follows the user docs of the latest release works with this version, after the upgrade steps of the
//     changelog (the tests in the directory program).
//  2. The stores of each release open completely (TestBankResumesFromStore, TestBankResumesFromExport,
//     TestChatResumesFromStore, TestBankResumesFromPostgreSQLDatabase, TestBankResumesFromDynamoDBTable).
//     Nodes of the latest release share a cluster with this version during an update and a rollback
//     (TestNodesOfTheReleaseAndOfThisVersionServeSideBySide, TestDemosRollBackSideBySide,
//     TestServiceGrowsWhileReleasesServeSideBySide).
//
// Other tests deploy and roll back a change of a user's program, alone (TestRolloutAndRollbackUnderLoad,
// TestChangedRequestsOnPostgreSQL, TestNewFieldInRollbackAndHotfix, TestDeploymentUnderTraffic) and
// together with an upgrade of Holdfast (TestServiceRollsBackSideBySide).
//
// Tests that build a release from the Git history or use a database server need the build tag compat. The DynamoDB
// tests also need the tag dynamodb.
package compat
