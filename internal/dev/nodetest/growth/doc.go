// Package growth tests that the cost of each feature grows no faster than its work. It compares store
// operations, written bytes, allocations and live heap at two sizes, in virtual time.
package growth
