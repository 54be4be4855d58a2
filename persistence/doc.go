// Package persistence provides durable entities. An entity stores its changes as
// events in a journal, and rebuilds its state from them after a move or a crash.
//
//	accounts := persistence.NewType("account", Account.Apply)
//	deposit  := persistence.Handle(accounts, "deposit", Account.Deposit, Account.Statement)
//	balance  := persistence.Query(accounts, "balance", Account.Read)
//
//	statement, err := deposit.Ask(ctx, node, "alice", 100)
//
// Durable entities are hosted and called like those of package sharding, except that
// the node needs a store. The node binds each [Type] to its store without modifying
// it (see [Bindable]).
//
// # Where to start
//
//   - Declare an event-sourced type with [NewType], and register its events with [Event].
//   - Add commands with [Handle] and read-only methods with [Query]. Use [HandleResult]
//     for commands that call other entities or services.
//   - To store only the current state, use [NewState] and [Update].
//   - Schedule durable work with [Remind].
//   - Change or read multiple entities atomically with [Transact].
//
// [Ways to declare a method] compares all functions that declare a method. [Effect] runs a
// function after events are stored, and [Creates] speeds up the command that creates an
// entity. The sections below describe how the package works internally.
//
// # Commands
//
// A command is a pure function from the state and a request to events. Apply then updates the
// state from those events. An entity runs one command at a time:
//
//	          id known? -------------------------------------------> recorded outcome
//	             | no
//	request --> decide --> apply --> append (events, outcome, snapshot) --> effect --> reply
//	             |                     | fenced: the shard stops
//	             | refusal             | id recorded: recorded outcome
//	             v                     | conflict, or result unknown: loaded again
//	          append (outcome), only with an id
//
// If multiple commands declared with [Handle] are queued, the entity stores them in a
// single write and then replies to all their callers. An entity's throughput can therefore
// exceed the store's rate of sequential writes. A type whose [Effect] takes longer than 2
// ms stores each command separately. For durable states, see [NewState].
//
// The command function (decide) and Apply must depend only on their arguments. Package persistencetest detects
// most violations of this rule. Apply may change maps and slices of the state in place, because the entity is
// loaded again if an append fails. Apply receives each event as it would be decoded during a replay, and
// callers receive a copy of the reply.
//
// A rejected command leaves no change, even if its function has written to a map or slice of the state. To
// detect such writes, an entity whose state contains maps, slices or pointers loads a second copy of the state
// at its first rejection. It compares the two copies at every rejection. A state above 25 kB also uses that
// copy to roll back transactions, and a node that is short of memory releases it before evicting entities.
//
// # Reminders
//
// Reminders are derived from the state. Each shard has an index, stored in the journal as a
// separate stream, that records the time of each entity's next reminder. If a command moves
// that time earlier, the index is updated before the events are stored. If a command moves
// the time later, the index is updated up to a second afterwards. The time in the index is
// therefore never too late. If it is too early, the entity is just loaded unnecessarily.
// See [Remind] for how late a reminder may fire.
//
//	command --> update the index, if the time becomes earlier --> append
//	new owner --> claim and read the index --> when due: entity --> fire --> append
//
// # Failures
//
// A node claims a shard in the store before it writes to the shard. The store then rejects
// writes made under earlier claims, which is called fencing. Failures are handled as
// follows:
//
//   - If a write is fenced, the command fails as Unavailable, and the node stops the shard.
//   - If the store is unavailable, the command fails as Unavailable. Service resumes
//     automatically when the store recovers.
//   - If a write conflicts with events in the store, the command fails as Unavailable, and
//     the entity is reloaded.
//   - If the result of a write is unknown, the caller receives Lost, and Ask retries
//     automatically if the command has an ID. The node claims the shard again before it
//     reloads the entity, so the uncertain write cannot take effect after that.
//   - If user code panics, the entity is evicted from memory, and sharding.Regions returns
//     the panic as an error.
//   - If the node crashes before it runs an effect, the effect is lost.
//
// # Concurrency
//
// sharding.Regions calls an entity from one goroutine. Each type has one background goroutine per node,
// which starts further goroutines and waits for them: one for each background replay, up to 72 for
// reminders, and one for each blocked reminder, up to 10,000.
//
// # Guarantees
//
//  1. An acknowledged command is in the journal, and the next activation has it.
//  2. A command with an ID takes effect once. Every retry receives the original reply or rejection,
//     regardless of the current owner, for as long as the store keeps it (24 hours by default). Until
//     that result is stored, a retry runs the handler again, so pass [sharding.Key] to external
//     services. Reusing the ID with a different method or request is rejected. A retry still counts as
//     the same request if fields have since been added to the request's type, provided that they are
//     empty.
//  3. Once a new owner has loaded an entity, the previous owner cannot write to it. A node stops a
//     shard when it learns that it has lost it.
//  4. After a write whose result is unknown, the entity does not run again until that result is final. Either
//     the next activation reads the write, or the write will never appear in the history.
//  5. An event that makes Apply panic, or that would not survive its codec, does not get into the
//     history.
//  6. Every error reports whether the command may have run. Check it with [sharding.MayHaveRun].
//  7. A row that this program cannot read prevents only its own entity from starting. The row
//     may be damaged, unknown or of a newer version, or make Apply panic. The error identifies
//     the entity and the event, and has the code Unreadable, which is not retried.
//  8. A state from the previous owner (sharding.HandoffTransfer) is used only if its last event
//     is also the last one in the journal, and an event-sourced one only if the same executable has
//     verified it. Otherwise the entity is loaded.
//  9. A reminder takes effect once, and never early by its node's clock. Its function is retried until
//     its events are stored. It also fires after a failover, even if nothing calls the entity.
//  10. A snapshot that the program would encode differently is ignored, and the events are replayed. A
//     node does not start if a JSON field of an event or durable state appears to have been renamed;
//     see [Check a release] for the changes that it cannot detect. An added field is zero in older
//     events and states. If a durable state has fields that the program does not know, the program
//     preserves them or does not write the state.
//  11. An entity starts however long its history is. An interrupted replay continues from its last
//     snapshot.
//  12. Commands that are stored with one write have the same outcomes as if they were stored
//     separately, and the same effects. The exception is an [Effect] that waits for earlier ones
//     beyond the deadline of its ask or of a move.
//  13. The result of a command function that takes a context is stored, even if its caller has timed
//     out or the shard moves gracefully. A move waits only for a limited time, so plan for 4 s; see
//     [Shard moves]. If the result cannot be stored, and the function may have had side effects, the
//     error reports that the command may have run.
//  14. Blocked reminders do not delay others.
//  15. If [WriteVersion] stores an event in an older version, reading it back yields the same event in the
//     current version. The same holds for a message that is encoded through [WriteMessage].
//  16. Transactions are atomic and serializable, and take effect once for each command ID, as in
//     guarantee 2. Only the entity that sorts first by type name and ID records the command ID, so a
//     transaction that reuses the ID with another first entity is not detected, and runs.
//
// [Ways to declare a method]: https://github.com/holdfast-go/holdfast/blob/main/docs/how-to/entities.md#ways-to-declare-a-method
// [Check a release]: https://github.com/holdfast-go/holdfast/blob/main/docs/how-to/update-a-service.md#check-a-release
// [Shard moves]: https://github.com/holdfast-go/holdfast/blob/main/docs/internals/shard-moves.md#time-limits
package persistence

// # Map for maintainers
//
// docs/internals/tour-of-the-code.md follows a command through these types.
//
//	Type                 One per                 Guarded by                            File
//	Type, kind           entity type             read-only once a node has started     type.go, kind.go
//	hostedType           entity type on a node   read-only; some fields have own locks bind.go
//	entity               entity in memory        its actor                             entity.go
//	writeBatch           batch in progress       its entity's actor                    batch.go
//	earlierRun           run of a handler        earlierRun.mu                         dedup.go
//	recentHashes         assignment of a shard   recentHashes.mu                       dedup.go
//	replay               long load               its goroutine; replays.mu to find it  replays.go
//	verifier             entity type on a node   verifier.mu                           snapshot_verifier.go
//	retentionPauses      entity type on a node   retentionPauses.mu                    deletion.go
//	scanner              entity type on a node   its goroutine; indexing for the cache reminder_scan.go
//	shardlog.Fence       assignment of a shard   Fence.mu                              internal/shardlog
//	reminders.Scheduler  entity type on a node   see its package                       internal/reminders
//
// An entity's code runs on its actor. Each type also has background goroutines, which hostedType.run, addReminderWork
// and addExpiry start. They may read the journal, but change an entity only by calling it. The one exception is a
// replay, which stores snapshots for an entity that is still starting.
//
// # Lock order
//
// No mutex of this package is held while another one is acquired. The two locks that are channels, scanner.indexing
// and reminders.Index.writing, are held during store operations, and come before all mutexes. reminders.Index.mu comes
// before the locks of package workflow; see its map.
//
// # Features
//
// Tests are in NAME_test.go. Most run one type on a store in memory; see persistence_test.go.
//
//	Feature              Files                                                Tests
//	declaring types      type.go, kind.go, state.go, events.go, bind.go       type, state, bind
//	running a command    entity.go, change.go, write.go, outcome.go, done.go  persistence, failure, late, done
//	loading              load*.go, snapshot.go, replays.go, create.go         load_check, replays, create, damage
//	verifying snapshots  snapshot_trust.go, snapshot_verifier.go              internal/dev/nodetest/updates
//	batches, effects     batch*.go, effects.go                                batch*, effects*
//	rejections           baseline.go                                          baseline
//	deduplication        dedup*.go, record.go, void.go                        repeat, dedup_nested, record, void
//	transactions         transact*.go                                         transact*
//	changed schemas      decode.go, downcast.go, message.go, schema_check.go, downcast, message, schema_check,
//	                     unknown_fields.go                                    unknown_fields, renamed
//	overload             admission.go, internal/storeio                       outage; holdfasttest/overload
//	state transfer       transfer.go                                          transfer*
//	reminders            reminde*.go, internal/reminders                      reminder*
//	remembered entities  remember.go, internal/remembered                     remember
//	erasure, retention   erase*.go, retain*.go                                erase, renew*, retain; internal/dev/nodetest/privacy
//	expiry               expiry*.go, expired.go; internal/record/sweep        internal/dev/nodetest/expiry
//	reading histories    history.go, state_at.go, inspect.go, verify.go       state_at, renewed
//	notifications        appended.go, bell.go                                 projection/poll
//
// The planted bugs in internal/dev/sim/mutations_test.go quote lines of this package, and must follow changes to them.

// Tests for the statements in the package comment:
//
//   - Failures: TestServiceResumesByItselfWhenTheStoreIsBack,
//     TestRegionRecoversFromPanic
//   - Guarantee 1: TestStateEqualsReplayedHistory
//   - Guarantee 2: TestCommandRunsOnceAcrossOwnerFailures,
//     TestRepeatedCommandDoesNotRunItsFunctionAgain,
//     TestRepeatedFunctionHasNoSecondEffect, TestReusedCommandIDIsRejected,
//     TestCommandMatchesAfterRequestGainsFields
//   - Guarantee 3: TestFencedAppendStopsShard
//   - Guarantee 4: TestUncertainWriteIsResolvedByNextActivation
//   - Guarantee 5: TestPanicWritesNothing
//   - Guarantee 6: TestUnavailableStoreMeansNotRun
//   - Guarantee 7: TestCorruptRowStopsItsEntityOnly, TestDamagedRowInFileIsReported
//   - Guarantee 8: TestTransferredEntityIsNotReloaded,
//     TestTransferredStateMustMatchJournal
//   - Guarantee 9: TestReminderFiresOnTimeAndOnce, TestReminderSurvivesFailoverWithoutCaller
//   - Guarantee 10: TestIncompatibleSnapshotNeverZeroesState,
//     TestRenamedStateFieldIsRejected, TestRenamedEventFieldIsRejected,
//     TestRenamedReplyFieldIsReported, TestOlderProgramKeepsNewerFields
//   - Guarantee 11: TestLongHistoryOutlastsStartTimeout, TestReplayContinuesAtNextOwner
//   - Guarantee 12: TestBatchEqualsSequentialCommands, TestBatchWithUnknownResultRunsOnce,
//     TestEffectsOfABatchAreThoseOfOneAfterTheOther, TestStateBatchEqualsSequentialUpdates
//   - Guarantee 13: TestResultIsStoredAfterCallerGivesUp,
//     TestCommandRunsOnceDuringMove,
//     TestUnstoredCommandWithCallsIsNotRepeated
//   - Guarantee 14: TestBlockedRemindersDoNotDelayOthers
//   - Guarantee 15: TestEventUsesOlderVersionIfLossless,
//     TestMessageUsesOlderFormIfLossless
//   - Guarantee 16: TestTransactUnderFaults, TestTransactFencesLateWrite, TestTransactRetryAfterUpdate
