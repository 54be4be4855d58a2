// Package turns (for Holdfast's own use) compares implementations in benchmarks. It alternates between
// them for several rounds of less than a second each, so that background load affects all of them.
package turns
