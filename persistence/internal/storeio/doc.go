// Package storeio provides the store operations that all parts of package persistence share: reading a stream without
// gaps, storing one append, a timeout that adapts to the store's latency, and the classification of errors.
package storeio
