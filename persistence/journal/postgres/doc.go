// Package postgres implements a journal in a PostgreSQL database, for clusters that span
// multiple machines. It needs PostgreSQL 13 or newer.
//
//	store, err := postgres.Open(ctx, postgres.Config{URL: "postgres://bank@db.internal/bank?sslmode=verify-full"})
//	…
//	node, err := holdfast.Start(ctx, holdfast.Config{Journal: store, …})
//
// # Where to start
//
//   - [Open] connects to the database and creates or updates the tables.
//   - [OpenView] returns a database handle for the tables of a view.
//   - [Migrate] prepares the tables if the program's own user may not change them.
//
// # Model
//
//	Append --> schedule --> group --- one statement --- events, command, snapshot
//	                                    | FOR SHARE
//	Claim ------------------------------+--> fence   (waits for running appends)
//	Read, Tail, … --> connections --------> (committed data)
//
// Appends are written in groups. A single statement with array parameters writes either the
// whole group or nothing. Each shard has a fence row that holds its current token. The
// statement locks those rows FOR SHARE and checks the tokens.
//
// The statement also checks the last sequence number of each stream. A sequence number that is
// already in use causes a key violation, as does a command ID that is already recorded.
//
// If any append in a group conflicts, a second statement checks each stream's sequence number
// and each command ID, and writes only the valid appends. Another query determines why the
// others failed. If two holders of one token write to the same position, the slower statement
// fails and is sent again. Each append is atomic, although it is part of a larger statement.
//
// If consecutive appends of a stream replace each other, as they do for a durable state, the
// statement stores all of their command records but only the last state.
//
// Read and Snapshot are limited to some of the store's connections. While those connections
// are busy, the store combines waiting calls into one statement for up to 32 streams. If a
// stream turns out to be large or damaged, the store reads it again separately.
//
// Tail returns events ordered by transaction number, and then by their position within the
// transaction. It stops before the oldest transaction that is still open, but does not wait for
// transactions that write no events.
//
// # Failures
//
// If a statement was not sent, or the server reports that it failed, the error is
// journal.ErrUnavailable. If the connection is lost, the server closes it, or no response arrives
// in time, the error is journal.ErrUnknown. After such an error, the next call waits until a
// later commit is confirmed.
//
// The store never cancels an append, so a commit that is waiting for a synchronous standby stays
// hidden from other nodes. It becomes visible without confirmation if the primary restarts, or if an
// operator interrupts its server process.
//
// Config sets the timeouts for connections and statements. If a statement waits too long for a
// lock, the server cancels it, so the statement has certainly written nothing. Connections are
// reopened when they are needed, with the current password.
//
// A firewall may drop a connection silently, so the store pings an idle connection before using
// it. If there is no response within 2 s, it closes all idle connections. If a statement
// receives no data for 2 s, another connection asks the server whether it is still working on
// it. Reading rows slowly does not trigger this check.
//
// New connections would use up a server that is short of CPU time. While the delay of pings varies by
// 50 ms or more, the store therefore waits longer before it suspects a connection: up to 4 s for a ping, and
// ten times the delay, at most 8 s, for a statement. ConnectTimeout grows by the latter. If a caller leaves
// during a claim or the read of a stream, its call returns immediately, but the statement may continue for that long.
//
// # Concurrency
//
// Open starts a few goroutines that write appends, and one that deletes old command
// records. The connection pools and combined reads use goroutines, too. Close stops them
// all.
//
// If several callers are appending, an append may wait up to 3 ms so that others can join its
// group, or up to 50 ms while the server is slow. This reduces the load on the server. A single
// caller never waits. While the node's machine has no free processor, loads and appends wait up to
// 5 ms for a larger group, because that saves processor time. The store detects this only on Linux.
//
// # Guarantees
//
// These are in addition to those of package journal.
//
//  1. Acknowledged appends survive kill -9 of any node at any moment, and of the server.
//  2. A claim waits for appends that are in progress, so an append with an older token
//     never commits after the claim.
//  3. A frozen node holds no lock, because each append is one statement that the server finishes
//     alone.
//  4. Tails miss no event if transactions commit out of order.
//  5. Every error correctly reports whether something was written.
//  6. An append never leaves a gap in a stream, even if the tables were restored in the meantime.
//  7. Open rejects tables that were created by a newer release or by an unrelated program, and
//     does not change them.
//  8. The store uses only a server that accepts writes. The server must also have the same
//     history as the one that the store used before. Both hold even if the host name starts
//     resolving to a different server.
//  9. With a synchronous standby, a write is acknowledged only when the standby has it. The same
//     applies to the result of a repeated command. No value of synchronous_commit changes that.
//  10. The journal, views and tools all authenticate in the same way, and support every login
//     method that the guides describe.
//  11. Behind a connection pooler, the store changes no session setting until it has proved that the
//     session is its own. It rejects a pooler that shares sessions between clients.
//  12. Calls that access the claim rows, which record the current generation of each cluster,
//     never wait for reads or appends, unless a full server leaves them no connection of their own.
//  13. Unused connections are closed. If the server has reached its connection limit, calls
//     wait for one of the store's open connections. One is reserved for the claim rows, so other
//     calls need a second one. Handles from OpenView have separate connections.
//  14. If the tables are restored or emptied while a cluster runs, the store records a loss of
//     commits, which stops the nodes. Crashes, maintenance and failovers that lose no event do not.
package postgres

// Tests for the statements in the package comment:
//
//   - Model: TestGroupedLoadsMatchSingleOnes, TestTailPassesTransactionsWithoutEvents
//   - Concurrency: TestPacingWithDistantServer, TestSmallGroupWaitsOnlyWhileProcessorsAreShort
//   - Failures: TestPasswordIsReadAgain, TestDroppedConnectionsCostOnePing,
//     TestStatementWithLostResponseFailsEarly, TestViewRowsReadSlowly, TestUnconfirmedAppendStaysHidden,
//     TestFailoverToSynchronousStandby, TestSynchronousStandbyReturns, TestStarvedServerGetsNoEarlyCheck,
//     TestStarvedServerKeepsAbandonedConnections
//   - Guarantee 1: TestAcknowledgedAppendsSurviveKill, TestServerCrashKeepsAcknowledgedWrites
//   - Guarantee 2: TestClaimWaitsForAppendsInFlight
//   - Guarantee 3: TestInterruptedNodeHoldsNoLock
//   - Guarantee 4: TestTailWaitsForLateCommits
//   - Guarantee 5: TestErrorsAreAccurateUnderConnectionFaults, TestErrorsAreClassified
//   - Guarantee 6: TestAppendAfterRestoreLeavesNoGap, TestSharedTokenForksNoStream
//   - Guarantee 7: TestOpenRejectsForeignTables
//   - Guarantee 8: TestStoreLeavesReadOnlyServer, TestReadOnlyServerIsRejected,
//     TestStoreAcceptsOnlyItsOwnHistory
//   - Guarantee 9: TestAcknowledgmentWaitsForStandby, TestLocalCommitsWaitForStandby
//   - Guarantee 10: TestBankRunsWithEachLoginOfGuides, TestPasswordIsReadAgain, TestClientCertificate
//   - Guarantee 11: TestSessionSharingPoolerIsRejected, TestBusyPooler
//   - Guarantee 12: TestArbiterWhileOtherConnectionsAreBusy
//   - Guarantee 13: TestIdleConnectionsAreClosed, TestCallsWhenServerIsFull, TestCallsWithTwoConnections,
//     TestSpareArbiterConnectionIsShared
//   - Guarantee 14: TestRestoreUnderNodesStopsThem, TestRewindIsLoss, TestServerCrashIsNoRewind,
//     TestMaintenanceIsNoRewind, TestFailoverIsNoRewind, TestProceduresAreNoRewind

// The tests need a server and the build tag postgres; "make stores" runs them.
