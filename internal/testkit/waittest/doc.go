// Package waittest provides the time limit for events that a test waits for. The limit is the timeout
// of the test package, because shorter limits cause failures on slow machines.
package waittest
