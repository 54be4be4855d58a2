// Package archive verifies journals and copies them between stores. It implements the holdfast
// journal commands, and applications do not normally import it.
//
//	footer, err := archive.Copy(ctx, from, to, archive.Options{})
//	report, err := archive.Verify(ctx, store)
//
// # Model
//
//	        Export                    Import
//	store ----------> lines of JSON ----------> empty store
//	  |                                            |
//	  +--- Sum ---> streams, events, records <-----+
//	                and a hash for each slice
//
// An archive is a text file with one JSON value per line. The first line is a header. Each
// following line holds a batch of data from one stream, and a stream's lines are adjacent
// and in order. The last line is a footer with counts and the SHA-256 of all earlier lines.
//
// An archive contains:
//
//   - events, with their sequence numbers, names, versions, payloads and times;
//   - recorded commands, with their replies and times;
//   - snapshots;
//   - the sequence numbers of events that were deleted with Append.Forget;
//   - the claim rows, which record the generation of each cluster (see
//     [journal.Arbiter]);
//   - for each reaction or view that stores its position in the journal, the events that
//     it has not handled yet, so that it continues exactly where it stopped.
//
// The archive also contains the token with which each event was written. Import does not
// restore these tokens, because a store issues its own. Imported events carry the
// importer's token instead.
//
// An archive omits the data that views keep in the store, and the offsets that those views
// have reached. See [RebuiltViews].
//
// # Copies and moves
//
// [Copy] and [Move] transfer the same data without an archive. They work in passes. A pass
// lists the source's streams, compares a summary of each with the target, and appends the
// missing data. It then reads the stream back. If the stream still differs, for example after
// an erasure, the pass deletes it from the target and writes it again. A pass can therefore
// start from any state that an earlier pass has left.
//
// A pass over a running source yields no consistent journal, so the target stays closed to
// nodes until a pass over the stopped source has finished. Only that pass copies the positions
// and backlogs of projections.
//
// # Fencing
//
// Import starts a new generation of every cluster in the archive, and writes the events
// under that generation. The target store therefore rejects writes from nodes of an earlier
// generation. If a cluster forms again on the source during a move, the target's rows get a
// generation that is newer still, and the events keep theirs.
//
// During the import, each claim row lists a placeholder voter that never responds. New
// nodes wait for that voter, so no cluster forms on a partly imported store. The exception
// is a cluster that sets Timing.Patience, which gives up on silent voters. After the
// import, the rows list no voters, as after a graceful shutdown.
//
// In the copy, each entity type still belongs to its original cluster. Use [RenameCluster]
// to assign the types to another cluster, for example in a test environment.
//
// A copy is consistent only if no node writes while it is made. If a claim row of the
// source lists voters, its cluster is running or was killed. Export then returns
// [ErrAlive], unless Options.Force is set.
//
// # Failures
//
// Copy and Move save their cursor in the target, and resume when they are called again.
// Export and Import must start from the beginning. After an unfinished import, empty the target
// first. Errors identify the affected stream.
//
// # Memory and concurrency
//
// Verify needs about 150 bytes of memory per stream. The other functions hold a limited number
// of streams, and read long histories in pages. They sort the command records of a stream in
// memory. All functions read concurrently, and their goroutines exit before they return.
//
// # Guarantees
//
//  1. Import either stores exactly the exported data or fails. It detects missing lines,
//     changed lines and unsupported format versions.
//  2. Import accepts only a store without streams. An unfinished import is detected, and no
//     cluster forms on that store.
//  3. A copy has the same [Sums] as its source, and comparing the sums detects a
//     difference.
//  4. After an import, a cluster's generation is newer than every earlier generation in the
//     source or the target.
//  5. Verify identifies data that violates an invariant of package journal.
package archive

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestModifiedArchiveIsRejected
//   - Guarantee 2: TestOnlyAnEmptyStoreIsImportedInto, TestUnfinishedImportIsReported
//   - Guarantee 3: TestCopyEqualsOriginal, TestDifferenceIsFound
//   - Guarantee 4: TestOldWritersAreFencedAfterACopy
//   - Guarantee 5: TestVerifyNamesTheDamage in cmd/holdfast, which damages a store with SQL
