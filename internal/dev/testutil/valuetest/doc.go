// Package valuetest generates Go types and values for property tests of encodings,
// and compares values without using the code under test.
package valuetest
