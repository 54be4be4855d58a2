// Package compat holds today's code against what each release offered and stored.
//
// testdata has a folder for each release: what its packages exported, what its programs
// offered, and stores that it wrote. The tests are the promises of
// docs/reference/compatibility.md:
//
//  1. A program that compiled with a release compiles and works with this version
//     (TestReleasedNamesExist, TestReleasedInterfacesExist,
//     and the tests of program, which is such a program).
//  2. A store that a release wrote opens whole (TestBankResumesFromStore,
//     TestBankResumesFromExport, TestChatResumesFromStore; with the build tag compat
//     TestBankResumesFromPostgreSQLDatabase, and with dynamodb, too,
//     TestBankResumesFromDynamoDBTable).
//  3. Nodes of the latest release and of this version serve side by side, whoever comes
//     or goes (TestNodesOfTheReleaseAndOfThisVersionServeSideBySide and, under load,
//     TestDemosRollBackSideBySide and, on to a program with more in it,
//     TestServiceGrowsWhileReleasesServeSideBySide; with the build tag compat: they build
//     the release from the history of the repository).
//
// Other tests change a user's own program and store, as teams do between releases, and take
// the change back (TestRolloutAndRollbackUnderLoad, and together with Holdfast
// TestServiceRollsBackSideBySide).
//
// Records are added and never changed: the page says how to make those of a release.
package compat
