// Package frequent (for Holdfast's own use) finds the most frequent names in a stream, using a fixed
// amount of memory:
//
//	s := frequent.New(256) // number of counters
//	s.Add("anna")          // for each name in the stream
//	top := s.All()         // highest count first
//
// A [Summary] has a fixed number of counters. When all of them are in use, a new name
// takes over the counter with the lowest count. The name inherits that count, so its
// total may be too high by the inherited amount, which is reported as Error.
//
// The algorithm is the Stream-Summary of Metwally, Agrawal and El Abbadi, "Efficient
// Computation of Frequent and Top-k Elements in Data Streams", ICDT 2005. This
// implementation keeps the counters in a heap. It has no side effects and is not safe for
// concurrent use.
//
// After n calls to Add, a Summary with m counters guarantees the following:
//
//  1. Every name that was added more than n/m times has a counter.
//  2. The true count of a name is between Count - Error and Count.
package frequent

// Tests for the statements in the package comment:
//
//   - Overview: TestSummaryErrorBounds
