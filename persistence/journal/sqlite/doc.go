// Package sqlite implements a journal in a single SQLite file. It is the default store. It is
// pure Go and needs no server, and multiple processes on one machine can share the file. The
// data is only as durable as the disk that holds it.
//
//	store, err := sqlite.Open(ctx, sqlite.Config{Path: "/var/lib/bank/journal.db"})
//	…
//	node, err := holdfast.Start(ctx, holdfast.Config{Journal: store, …})
//
// # Where to start
//
//   - [Open] opens or creates the journal file.
//   - [OpenView] opens a separate file for the tables of a view.
//   - [Store.Backup] copies the journal while it is in use.
//
// # Model
//
//	callers --> queue --> writer goroutine ---- gate (flock) ----> file
//	                      a group = one transaction, one fsync      ^
//	callers --> read-only connections ------------------------------'
//	views   --> two more of them -----------------------------------'
//
// Queued appends are written in groups, with one transaction per group. Writers in
// different processes take turns by locking a file called the gate. Every transaction is
// synced to disk (write-ahead log, synchronous=FULL) before its callers get their results.
//
// Each transaction is IMMEDIATE, so it excludes every other writer of the file. It reads
// the shard's current token before appending, so a previous owner cannot write after a new
// claim.
//
// Timestamps are stored, but no decision depends on them. The age of a command record is measured
// only while the file is open, and the record is deleted when that age reaches the retention
// period. For example, with a retention of 24 hours and a file that is open for one hour a day,
// records are kept for 24 days.
//
// # Proof of death
//
// A node may run entities only while it holds a session, which is a lease. The replacement
// for a killed node normally waits for that session to expire. It can start immediately if
// it has proof that the old process has exited.
//
// To provide this proof, every node process locks a byte of the gate file before its first
// session, and holds the lock until it exits ([Store.Attest]). If the lock is free, all its
// holders have exited ([Store.Ended]).
//
// A node records the lock's name in the cluster's row in the journal. This tells the next
// node that the previous node held the lock, and that no other node had a session. The
// check is conservative:
//
//   - A suspended process still holds the lock, and so does a child process with a copy of the
//     file descriptor.
//   - A process keeps the lock when it closes its store. Closing another descriptor of the file does not
//     release it, because the lock belongs to the open file, not to the process.
//   - The lock's name identifies the running kernel and the file. The name is therefore different
//     on another machine, for a copy of the journal, and after the gate file has been recreated.
//   - Only local kernel file systems qualify. Network, FUSE and overlay file systems do not.
//   - Tools such as 'holdfast journal' do not take the lock. A node that does not use the lock
//     writes no name into the claim; see [Formats and protocols].
//
// Without such proof, and on systems other than Linux, the new node waits for the previous
// node's session to expire.
//
// # Failures
//
// If the disk is full, a lock is held longer than BusyTimeout, or a statement fails, the
// store rolls the transaction back and returns journal.ErrUnavailable. If COMMIT fails with
// an I/O error, every append in the group gets journal.ErrUnknown, and the store replaces
// the connection. If a group encounters a damaged row, the store retries each of its
// appends separately.
//
// A large erasure needs a temporary file. If no temporary directory is writable, as in some
// container images, it fails with journal.ErrUnavailable. Set TMPDIR to a writable directory.
//
// A process that is frozen (SIGSTOP) while it writes holds the lock of the file. Other writers
// get journal.ErrUnavailable after BusyTimeout, until that process resumes or exits. Reads
// still work.
//
// # Concurrency
//
// A single goroutine performs all writes. Open starts it and Close stops it. A second goroutine
// runs only while another process holds the gate.
//
// # Guarantees
//
// These are in addition to those of package journal.
//
//  1. Acknowledged appends survive kill -9 of any process at any moment, and streams have no gaps
//     afterwards.
//  2. A refused append does not affect the others of its group.
//  3. A file that is not a journal is refused and not changed.
//  4. A damaged row or page fails only the streams with data on it, with a
//     journal.CorruptError.
//  5. On Linux, the program and other processes may open, read and copy the file through any path that
//     leads to it, without losing acknowledged events. Open rejects a file that another process has
//     open under a different name.
//  6. Views have their own connections, so a view that reads the whole file does not occupy the
//     connections that entities use.
//  7. Command records are deleted in small batches after the retention period. Records whose
//     command id starts with journal.KeepPrefix are deleted after 30 days instead. The newest
//     record is always kept, so that its number is not reused.
//  8. If the only node of a cluster is killed, its replacement waits for the old session to
//     expire unless the old process is proven to have exited.
//
// [Formats and protocols]: https://github.com/holdfast-go/holdfast/blob/main/docs/internals/formats.md
package sqlite

// Tests for the statements in the package comment:
//
//   - Failures: TestStuckProcessMakesStoreUnavailableNotStuck
//   - Guarantee 1: TestAcknowledgedAppendsSurviveKill
//   - Guarantee 2: journaltest, TestRejectedAppendLeavesItsGroupAlone
//   - Guarantee 3: TestOpenRejectsNonJournalFiles
//   - Guarantee 4: TestDamagedRowFailsItsStreamAndNoOther,
//     TestDamagedPageAffectsOnlyItsRows
//   - Guarantee 5: TestOtherOpenersLoseNoWrites, on Linux,
//     TestAllNamesOfAFileAreOneJournal, TestFileOpenUnderAnotherNameIsRejected
//   - Guarantee 6: TestTailsLeaveTheConnectionsOfEntitiesAlone
//   - Guarantee 7: TestOldCommandRecordsArePruned, TestLongLivedRecordsArePrunedLater,
//     TestRecordsAfterAQuietDayLiveForTheRetention
//   - Guarantee 8: TestOnlyTheDeathOfAProcessFreesItsLock
