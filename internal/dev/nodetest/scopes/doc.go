// Package scopes contains the test that crosses every kind of user function with every way to start it, and
// checks the tenant and the key that the function sees.
package scopes
