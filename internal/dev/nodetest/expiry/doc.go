// Package expiry tests the deletion of idle entities and finished workflows, and that deleted streams cause no
// further background work.
package expiry
