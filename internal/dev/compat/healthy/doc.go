// Package healthy tests that Holdfast's safeguards leave healthy programs alone: admission
// control fails no workload that fits its timeouts, and the value checks reject no ordinary value.
//
// The tests use only the API of release 4. Package compat also runs them on earlier releases, with
// more seeds; the variable HOLDFAST_HEALTHY_SEEDS sets their number.
package healthy
