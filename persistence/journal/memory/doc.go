// Package memory is a journal in the memory of one process, for tests and experiments.
//
//	store := memory.New()
//	node, err := holdfast.Start(ctx, holdfast.Config{Journal: store, …})
//
// All data is lost when the process exits. A Store is safe for concurrent use, and multiple
// nodes in one process can share it, so a test can run a whole cluster. It passes the same
// conformance tests as every other store (see package journaltest).
package memory
