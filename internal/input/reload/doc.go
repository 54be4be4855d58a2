// Package reload reads files that are replaced while the process runs: tokens,
// certificates and their keys, bundles of CA certificates.
//
//	Watch ──▶ value ◀── Current: a look at the files, at most once a second,
//	                    when the value is needed
//
// There is no goroutine: the file is checked when the value is used.
//
// # Guarantees
//
//  1. What is in the files counts, and not their times
//     (TestFileIsReadAgain).
//  2. Files that are missing, half written or do not belong together leave the
//     value as it was, with one warning for as long as it lasts
//     (TestHalfWrittenPairLeavesEarlierOne, TestHalfWrittenBundleLeavesEarlierOne).
//
// # Concurrency
//
// Current may be called from any goroutine.
package reload
