// Package dynamodb implements a journal in a single DynamoDB table, for clusters in AWS without
// a database server.
//
//	store, err := dynamodb.Open(ctx, dynamodb.Config{Table: "bank"}) // the table must exist
//	…
//	node, err := holdfast.Start(ctx, holdfast.Config{Journal: store, …})
//
// # Where to start
//
//   - [CreateTable] creates the table and its indexes.
//   - [Open] connects to an existing table.
//   - [ParseURL] converts a dynamodb:// URL to a [Config].
//
// # Model
//
//	      stream "account/a"                        other keys of the table
//	sk    1.0      2.0        4.0       4.1         %fence/account/17   token of a shard
//	    +------+ +--------+ +-------+ +------+      %claim/bank         claim row
//	    |event | |2 events| | claim | |event | <--  %order/account/3    order of a slice
//	    |      | |reply   | | (no   | |snap- |
//	    |7/1/1 | |7/1/1   | | event)| |shot  |      local index command:  pk, command id
//	    |      | |        | | 7/9/2 | |7/9/2 |      global index pending: slice, until in its order
//	    +------+ +--------+ +-------+ +------+
//	  token at the bottom; last item = next position
//
// An Append is one conditional PutItem, plus another if it has an alias. It writes one item with the
// packed events, the command's record and the snapshot. The item's position, which is its sort key
// (sk), has two parts: the sequence number of its first event, and a counter that distinguishes
// items with the same sequence number.
//
// The position depends only on the previous item, so all writers that know the last item of a
// stream compete for the same key. The put requires that the key has no item yet, so only one
// writer succeeds. The contents of an item can be deleted, but the item itself never is, so a
// position is never used twice. Only an unfinished copy deletes items, before any node uses the table.
//
// # Fencing
//
// Fencing keeps a shard's previous owner from writing after a new owner has taken over.
// Each item holds the token with which it was written, and a writer never adds an item
// after an item with a newer token. Three rules ensure this:
//
//  1. A writer always puts its item directly after an item that it has written or read. The
//     put succeeds only if that item is still the last one. The tokens along a stream
//     therefore never decrease.
//  2. Before the owner of a shard reads a stream for the first time with its token, the store
//     puts a claim item, which has no events, at the end of the stream. If an older owner's put
//     arrives before the claim item, the new owner reads that put's events. If it arrives
//     afterward, its position is occupied. The older owner then reads the item at that position
//     and gets a journal.FencedError. Because both puts use the same key, this holds regardless
//     of clocks and network delays.
//  3. An append also compares its token with the shard's fence, the item that holds the shard's
//     current token. It reads the fence with a consistent read, in parallel with its other reads.
//     Every append that starts after a newer Claim has returned is therefore rejected, even if
//     the stream has not been read since.
//
// Thus an older owner cannot write to a stream after the new owner has read it, and cannot
// start an append after the claim. One case remains. The older owner may read the fence
// just before the claim, and then write to a stream that the new owner has not read yet.
// That append is acknowledged, and the new owner reads it later. This is safe, because an
// entity executes nothing until its stream has been read. No history forks, and no
// acknowledged event is lost (I2 and I3 in [Invariants]).
//
// A transaction that covered both the fence and the event would reject that append too. However,
// it would cost four times as much, and all appends of a shard would compete for one fence item.
//
// [Store.Overwrite] updates the last item instead of adding one, so rule 1 does not cover it. It
// requires a mark on that item, which every writer removes before it adds the next item.
//
// Config.FenceAtActivation omits the read in rule 3. Rules 1 and 2 are sufficient to prevent
// forks (I2).
//
// # Tails
//
// Tail must return the events of a slice without gaps. It cannot simply follow a global index,
// which is updated with a delay, or timestamps, which do not reflect the order of writes.
// Instead, each slice has a separate log in the table, called its order, which is written with
// the same conditional put as a stream.
//
// An item with events stays in a sparse index of pending items until it has been added to its
// slice's order. Tail reads the order, and adds the pending items to it on reaching the end. The
// comment on the unexported function extendOrder explains why each item appears only once despite the
// delayed index. There is no background work, so items that no projection reads stay pending.
//
// DynamoDB limits a partition key to 10 GB in a table with a local index. A slice's order
// therefore moves to a new key before it reaches that size.
//
// A store with Config.NoTail leaves its events out of the index. It marks each entity type before
// it writes the first such event, so that projections can report that they are incomplete.
//
// # Views
//
// A view can store its items in the journal's table, which avoids creating a second table and
// granting access to it. The view builds its keys with [ViewKey] and sends its requests with
// [Store.Client]. The store never changes items with such keys. Tools that list streams scan the
// whole table, so the view's items add to the cost of that scan.
//
// # Failures
//
// The store retries a request that is throttled or conflicts with a transaction, with
// randomized exponential backoff. When ctx is done or Config.Patience expires, the call
// fails with journal.ErrUnavailable.
//
// A request that gets no response, or an internal server error, may have run. The store
// retries it too, which is safe because every write is conditional. If the result remains
// unknown, the call fails with journal.ErrUnknown.
//
// If DynamoDB rejects a request because the node's clock is wrong, the store retries it with a
// corrected signature.
//
// A missing table, a missing permission or invalid credentials cause an immediate
// journal.ErrUnavailable. It wraps journal.ErrRefused and either [ErrNoTable] or [ErrDenied],
// and describes the remedy. After such an error or a failed connection, the next call reloads
// the SDK's configuration. An append that is too large for one item (400 KB) is a
// journal.TooLargeError.
//
// The store also writes a claim item when the owner of a shard reads a stream that has no events.
// Every entity id that has only been queried therefore takes about 100 bytes.
//
// Forget removes the contents of a stream's items before it returns, with one update per item. If
// Forget is interrupted, the next owner of the shard finishes the removal.
//
// # Command records
//
// A command record expires after [Store.Retention], by the time in DynamoDB's responses, so the clocks
// of nodes do not matter. The period starts when the record is written, even if it is copied from
// another store.
//
// The record is part of an item that must stay, so the store ignores an expired record instead of
// deleting it. Only replies of at least 512 bytes are removed, when the stream gets another such
// reply.
//
// # Emulators
//
// The emulator dynalite has no transactions, so AppendAtomic fails there with
// [errors.ErrUnsupported]. dynalite also does not return the item that made a condition fail, but
// the store does not need that item. Unless configured otherwise, dynalite exits when a client is
// killed during a request.
//
// The emulator moto measures binary attributes in base64, so its items reach the size limit at
// three quarters of the real size. Its threads check a condition and write in two separate steps,
// so two puts to one key can both succeed unless requests are serialized.
//
// CI works around the problems of both emulators. Unlike the in-memory table used in tests, both
// update global indexes immediately, never throttle, and serve all reads consistently.
//
// # Concurrency
//
// A Store has no goroutines of its own. It sends at most Config.Concurrency requests at a
// time. Within a batch, appends to the same stream run sequentially, and appends to
// different streams run in parallel.
//
// # Guarantees
//
// These are in addition to those of package journal.
//
//  1. Throttling, conflicts with transactions, internal server errors, lost responses, short pages and
//     delayed indexes affect only latency, until ctx is done or Config.Patience expires. Random claims
//     and batches get the same results as from the memory journal.
//  2. A write whose response was lost is recognized by its batch id, and its true result is returned if
//     the service responds again in that time.
//  3. If an old owner's append is in flight while a new owner claims the stream, the append
//     is either rejected or read by the new owner.
//  4. Every error correctly reports whether something was written.
//  5. Tail never skips or repeats an event, even if the index is delayed or several readers
//     follow one slice.
//  6. Acknowledged appends survive kill -9 of any process.
//  7. A node needs no Scan to start or to serve calls. Listing entities and the background search for
//     reminders do use Scan.
//
// [Invariants]: https://github.com/holdfast-go/holdfast/blob/main/docs/internals/invariants.md
package dynamodb

// Tests for the statements in the package comment:
//
//   - Fencing: TestOverwriteInFlightIsFenced
//   - Tails: TestOrderingContinuesUnderAnotherKey, TestViewAfterNoTail
//   - Views: TestJournalIgnoresViewData
//   - Failures: TestKeysAndEndpointAreReadAgain, TestWrongClockIsCorrected
//   - Command records: TestExpiryIgnoresClocksOfNodes, TestExpiredLargeRepliesAreRemoved
//   - Guarantee 1: TestStoreConformsUnderServiceFaults, TestStoreMatchesModel
//   - Guarantee 2: TestLostResponseIsRecognized
//   - Guarantee 3: TestPendingAppendIsReadOrRejected
//   - Guarantee 4: TestErrorsReportWriteOutcome
//   - Guarantee 5: conformance with a late index, TestTailContinuesWhereAnotherStopped
//   - Guarantee 6: TestAcknowledgedAppendsSurviveKill, on the service
//   - Guarantee 7: TestTypeOwnershipNeedsNoScan

// By default, the tests run the SDK against an in-memory table. Tests with the build tag dynamodb run
// against a DynamoDB service ("make dynamodb").
