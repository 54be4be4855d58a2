// Package storewatch opens the store of a node, and detects when the store is lost.
//
//	store, err := storewatch.Open(ctx, cfg) // waits until it responds
//	err = store.Check(ctx, release, cache)  // fails if the program does not fit the store
//	err = store.Run(ctx)                    // checks it every few seconds
//
// [Predict] runs the same checks without changing the store, for holdfast.CheckStore.
//
// When the store has not responded for Config.LostAfter, Run returns an error, and the node stops. Time
// in which the process itself was suspended does not count, and neither does a store that responds with
// journal.ErrSlow (TestSlowStoreIsNotLost).
//
// Run returns immediately if the journal has moved to another store, or if any node has detected that the
// store has lost commits. Stopping discards all state that the node has cached. While Run is running, a PostgreSQL
// store also treats a restore of its tables as such a loss.
//
// The checks change no row, so they succeed on a full store. [Store.ClaimError] reports that case.
//
// # Guarantees
//
//  1. Open retries an unavailable store, and gives up after Config.Timeout
//     (TestStartRetriesUnreachableStoreUntilTimeout).
//  2. Two clusters never write to the same entity type
//     (TestTypesOfAnotherClusterAreRejected).
//  3. A node that may not write gets no requests (TestNodeRejectedByStoreIsNotReady).
//
// # Concurrency
//
// Check and RecordFields must be called one after the other. All other methods of a [Store] are safe for
// concurrent use.
package storewatch
