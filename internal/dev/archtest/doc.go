// Package archtest checks the structure of the module, which docs/internals/tour-of-the-code.md describes.
//
//  1. Every package has a layer, and imports nothing from a higher one (TestEveryPackageKeepsItsLayer).
//  2. A pure package, or a pure file inside a shell, imports nothing that can do I/O, reads no clock and starts no goroutine.
//  3. A third-party library with a home is imported only there, so that it can be replaced there.
//  4. A test that a doc.go or a page of the manual cites exists (TestEveryCitedTestExists).
//  5. The tour lists the groups in internal, and no import crosses their boundaries (TestInternalGroups,
//     TestGroupBoundaries).
//  6. Every exported top-level name is listed in testdata/names.txt, and public package comments mention no tests or
//     mutexes (TestPublicSurface).
//
// Test files may import anything. The sources are parsed in this process rather than by "go list", because go test
// caches by the files that the test process opens and cannot see into a child.
package archtest
