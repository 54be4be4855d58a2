// Package check (for Holdfast's own use) finds violated guarantees in the records of a chaos run
// against the demo bank.
//
//	records of the load ──┬──▶ Ledger ◀────── histories from the store, in the end
//	                      ├──▶ Transfers ◀──┘
//	                      ├──▶ Linear        a sample, by search; knows no histories
//	                      └──▶ Planned       windows in which nothing may fail
//	registry of owners ──────▶ Owners
//	problems of the service ─▶ Told
//
// The checkers depend only on recorded data, so a slow machine cannot cause a violation. [Linear] and
// [Responses] limit the time of their search, and [Told] scales its limits to the speed of the machine.
//
// # Checkers
//
//   - [Ledger] finds writes that were lost after being acknowledged, ran twice, were never sent, or ran
//     although they were rejected or reported as not run. It also finds stale reads, wrong balances,
//     responses that contradict real-time order, false rejections for insufficient funds, and different
//     responses for one key.
//   - [Linear] uses porcupine to search for the same errors in accounts that are within its limits.
//   - [Responses] replaces both if the store cannot be read, and searches all accounts completely.
//   - [Transfers] finds transfers that were partial, duplicated, credited to the wrong account,
//     acknowledged but not executed, or rejected but executed.
//   - [Planned] finds failed requests during periods in which none may fail.
//   - [Owners] finds entities with two simultaneous owners.
//   - [Told] finds faults that the service reported late, incorrectly or not at all, and reported
//     problems that did not exist.
package check

// Each checker has a test that injects a bug into a correct run: TestLedgerFindsEveryBug,
// TestSearchFindsNonlinearizableHistories, TestTransfersFindsMoneyMadeAndLost,
// TestFailedRequestIsFoundInItsWindow, TestToldFindsMissingAndFalseReports and
// TestTwoOwnersAreAViolation.
