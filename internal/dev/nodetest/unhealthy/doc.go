// Package unhealthy tests that an unstable, blocked or misdirected node does not harm the healthy ones.
package unhealthy
