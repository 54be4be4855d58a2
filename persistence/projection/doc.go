// Package projection builds views from the events of many entities, such as tables for queries. A view can also
// be an effect on another system, such as sending emails.
//
//	balances := projection.New(projection.Config[Deposited, *sql.Tx]{
//		Name: "balances", Source: accounts, View: projection.SQLite(db),
//		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Deposited]) error {
//			_, err := tx.ExecContext(ctx, `INSERT INTO balance …`, e.Entity, e.Event.Amount)
//			return err
//		},
//	})
//	node, err := holdfast.Start(ctx, holdfast.Config{Entities: []sharding.Entity{accounts, balances}, Journal: store, …})
//
// # Where to start
//
//   - [New] and [Config] define a projection. Its handler receives an [Envelope] for each event.
//   - [SQLite], [PostgreSQL] and [Idempotent] choose where the positions are stored.
//   - [SQL.Active] returns the version that readers should use.
//   - [React] sends commands or publishes messages in response to events.
//
// Most other names are for management tools and for custom implementations of [View].
//
// # Model
//
// The entities of a type are divided into 64 fixed groups, called slices. A projection
// distributes the slices among its workers, which are called processes (see package
// daemon). Each process runs on one node at a time, and moves to another node if that node
// stops. A process follows each of its slices, which means that it reads the slice's new
// events and passes them to the handler:
//
//	journal          slice 17: e1 e2 e3 e4 e5 ...
//	                               |  tail from the position, at most Batch events
//	                               v
//	view's database  BEGIN; position 17: 3 -> 5, if this process still owns the slice
//	                 Handle(e4); Handle(e5); COMMIT
//
// If the view is a SQL view and the journal implements journal.SlicesTailer, a process groups the slices that
// have caught up. It follows the whole group with one read of the journal and one transaction. In PostgreSQL,
// it divides the group among concurrent transactions when one cannot keep up. A slice that is behind, or in
// which an event fails, is followed separately until it has caught up.
//
// A process reads when it is notified of new events, when a node has left, and when a shard of its source has
// moved. Polling is a fallback, which limits the delay after a lost notification to Config.PollTo. By default that
// is one second, or one minute on DynamoDB. An overloaded DynamoDB table is polled less often.
//
// A slice's position, which records how far its events have been handled, is stored in the view's database.
// With [SQLite] and [PostgreSQL] it is updated in the handler's transaction, so each event takes effect exactly
// once. With [Idempotent] it is updated after the handler has returned, so each event is delivered at least
// once. If the target store has no transactions, the handler can use Envelope.Seq to ignore repeated events:
// store the sequence number with each item, and write the item only if the number stored for this entity is
// lower.
//
// Events of different entities have no defined order. A view may lag behind the journal, and Status reports by how
// much. Effects of a handler outside its transaction may happen more than once. For a durable state
// (persistence.NewState), the handler receives the states that still exist when the slice is read, and may not
// see earlier ones.
//
// # Failures
//
// If the journal or the view is unavailable, the process logs a warning and waits. It then
// claims the slice again (see [View.Claim]) and continues from the stored position, which
// shows whether its last transaction committed. If another process has claimed the slice in
// the meantime, Run returns a *[SupersededError].
//
// A slice is reported as failing until it has advanced. That includes a handler that is still
// running long after its context has expired. In PostgreSQL, a handler that ignores a failed
// statement or violates a deferred constraint fails its event, as if it had returned the error.
//
// If the store cannot read a row of the journal, the row's slice stops, as it does when an
// event fails. Such a row cannot be skipped and must be restored.
//
// # Limits
//
// A process runs up to Parallel transactions concurrently. Each holds one page of at most Batch events and
// about 4 MiB, and lasts at most Timeout. If an event fails, its page is retried in smaller
// parts, down to that event alone. A projection never reads ahead of its view, so a slow view delays only itself.
//
// # Concurrency
//
// Run starts goroutines and waits for them. Only one of them at a time calls the handler for a given slice. In
// SQLite, the transactions of one process run sequentially. In PostgreSQL, the transactions of a
// view on one node take turns if more than about a tenth of them deadlock, until a minute has
// passed without a deadlock.
//
// # Guarantees
//
//  1. The handler receives every acknowledged event, in order for each entity. It can miss erased
//     events, those deleted before it was deployed, and intermediate values of a durable state. If KeepEvents
//     deleted events before the handler received them, the view has a [Defect].
//  2. With SQLite and PostgreSQL, an event takes effect on the view exactly once, even if processes are
//     killed, stopped or superseded, or the database fails.
//  3. A superseded process changes neither the view nor a position.
//  4. If an event cannot be decoded, or the handler returns an error or panics, only its own slice stops. The
//     error identifies the position, entity, event and cause. The event is retried until an operator skips
//     it, from any node.
//  5. A new Version is built from the first event while the old one continues. It becomes active when all its
//     slices have caught up without a Defect. If no version is active yet, the new one becomes active even if
//     it has a Defect. If no node runs the active version, a fully built version without a Defect replaces
//     it. If there is no such version, the cluster reports a problem.
//  6. If the journal was restored from an older backup, a view may contain events that the journal has lost.
//     The view reports this and misses no new event. After the journal was copied or renumbered, a view
//     continues where it stopped, or has a Defect.
//  7. With [Idempotent], a handler that waits delays only its own slice. In PostgreSQL, such a handler can
//     delay the other slices in its transaction by 250 ms plus 5 ms for each event in the transaction, even
//     if it ignores its ctx. If it also waits when the event is retried, slices share no transactions until
//     the handler has been fast for 5 s and 32 transactions, or for a minute.
//     A HandleAll that ignores its ctx also delays the slices whose events were passed to it. SQLite
//     runs one transaction at a time, so a waiting handler delays the other slices there, but for at most a
//     tenth of the time.
//  8. The commands of a reaction take effect once on durable entities, in order for each source entity,
//     if each attempt sends the same commands. A reaction does not handle its history again after a
//     restore, a copy or an admin operation.
//  9. An event that a reaction has finished is not handled again after a graceful stop or a copy. Renew
//     never deletes an unfinished event. Views and reactions wait at an event with a set field
//     that the program does not know, unless the store lists that field as removed.
package projection

// Tests for the statements in the package comment:
//
//   - Model: TestTransactionsFollowLoad, TestWriterWithoutNotifications, TestPollingInCluster,
//     TestReadsInFailover, TestPollsOnOverloadedStore
//   - Concurrency: TestDeadlockedViewTakesTurns, TestRareDeadlocksKeepConcurrency
//   - Guarantee 1: TestViewMatchesJournal, TestVersionWithGapsIsNotActivated,
//     TestAbsentViewHasGaps
//   - Guarantee 2: TestEventsApplyOnceAcrossOwners,
//     TestEventsApplyOnceDespiteKills
//   - Guarantee 3: TestSQLiteViewKeepsContract: "an older claim and an older token are refused"
//   - Guarantee 4: TestFailedEventStopsItsSliceOnly, TestFailedEventIsRetried, TestFailureLastsUntilSliceAdvances,
//     TestViewStuckAtFailedCommit
//   - Guarantee 5: TestNewVersionReplacesOldOneWhenBuilt, TestActiveVersionAfterRollback
//   - Guarantee 6: TestViewAheadOfRestoredJournalMissesNothing, TestViewAfterJournalCopy,
//     TestViewAfterRenumbering, TestUncertainPositionIsReported
//   - Guarantee 7: TestBlockedHandlersDelayNoOtherSlice, TestHangingHandlerInSharedTransaction,
//     TestSlowEventsGetOwnTransactions, TestHungHandlerReleasesSQLite
//   - Guarantee 8: TestReactionUnderFaults, TestReactionAfterRestore, TestReactionAfterJournalCopy,
//     TestReactionAdminOperations
//   - Guarantee 9: TestReactionInGracefulUpdate, TestSimulatedOperations in package schedule,
//     TestReactionWithRenew, TestReactionWithUnknownField
