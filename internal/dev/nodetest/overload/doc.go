// Package overload measures simulated clusters whose store has more work than it can complete, for many kinds of
// stores and calls. Its tests need the build tag overload.
//
// The environment variable SEED selects the arrivals, and TIMELINE=1 prints the successful work of each second.
package overload
