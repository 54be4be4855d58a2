// Package journal is the interface between Holdfast and its stores. A store keeps the histories of entities,
// and decides which node may write them.
//
//	token, err := store.Claim(ctx, shard, generation, epoch, "node-1")
//	results := store.Append(ctx, []journal.Append{{Stream: stream, Token: token, Expected: 2, Events: events}})
//	page, err := store.Read(ctx, stream, 0, 0)
//
// Most applications do not call this package. They use package persistence, and open a store
// with package open.
//
// # Model
//
// A stream is the history of one entity: a list of events numbered 1, 2, 3, … Each stream belongs
// to a shard. Before a node appends to any stream of a shard, it claims the shard and gets a
// [Token].
//
// The node passes two numbers with its claim. The generation increases each time the
// cluster is formed again. The epoch increases each time the shard gets a new owner. A
// claim succeeds unless the shard was already claimed with a newer (generation, epoch)
// pair. An equal pair is allowed, so that an owner can activate its shard a second time.
//
// A successful claim invalidates all earlier tokens of the shard, so a previous owner can
// no longer write. This is called fencing.
//
// The store accepts an append under two conditions: its token must be the shard's current
// token, and its Expected field must be the sequence number of the stream's last event. The
// store checks both conditions in the transaction that writes the append.
//
// A token proves only that its holder was the last to claim the shard, not that it is the
// current owner. The cluster decides which node may claim a shard.
//
// The streams of an entity type are divided into [Slices] groups, called slices, by a hash of the
// entity id. [Tailer] returns the events of a slice in a stable order: new events are only ever
// added at the end. A projection can therefore track its progress as one offset per slice, which
// it stores together with its results.
//
// # Failures
//
// Inspect errors with errors.Is and errors.As. [ErrUnknown] is the only error that leaves the
// result of a write uncertain. A damaged row affects only its own stream, and causes a
// [CorruptError] that identifies the stream and event.
//
// # Guarantees
//
// Every store provides these guarantees. The quoted names are the tests in package
// journaltest that check them. Labels such as I2 refer to the invariants in [Invariants].
//
//  1. A stream has no gap and no fork, I2 ("an append at the wrong place conflicts", "concurrent appends to
//     one place have one winner").
//  2. After Claim has returned, an append with an older token is rejected ("a claim races with appends
//     and wins for good", "overlapping owners with growing epochs violate nothing"). DynamoDB can still
//     accept one that is in flight, but only before the new owner reads its stream.
//  3. An append that returned no error is durable, except in package memory, I3 (Crash, and "closing
//     while appending loses nothing acknowledged").
//  4. A command id is recorded at most once per stream, for as long as the store keeps the
//     record. An append that repeats a recorded id changes nothing and returns the record,
//     I9 ("a duplicate command returns the record").
//  5. Each Append is atomic, and succeeds or fails independently of the other appends in
//     its batch ("a refused append leaves its group alone"). Only its Alias may be stored separately.
//  6. The claim row records which generation of the cluster may run. Only one of several
//     concurrent swaps of that row succeeds, I6 ("concurrent swaps of the claim row have one
//     winner").
//  7. A reader that follows a slice with Tail gets every event once, unless it is deleted first, and
//     gets each stream's events in order. Concurrent writes do not affect this ("a tail follows
//     concurrent writers and misses nothing").
//  8. When the events of a stream are erased with Forget, their sequence numbers are not reused,
//     so no number is ever acknowledged for two events ("a stream goes on after it was
//     forgotten").
//  9. A [Transactor] stores all appends of an atomic write or none ("an atomic write stores all appends or
//     none", "concurrent atomic writes are never partial").
//
// # Adding a store
//
// Implement [Journal], and test it with journaltest.Run. These interfaces are optional:
//
//   - [Transactor] is needed for transactions.
//   - [Loader] is for a store that can read a snapshot and its events in one request.
//   - [IDLister] lets the command "holdfast entity list" use an index instead of a scan.
//
// [Invariants]: https://github.com/holdfast-go/holdfast/blob/main/docs/internals/invariants.md
package journal
