// Package check says what is wrong with what clients of a bank saw while it was
// broken on purpose.
//
//	records of the load ──┬──▶ Ledger ◀────── histories from the store, in the end
//	                      ├──▶ Transfers ◀──┘
//	                      ├──▶ Linear        a sample, by search; knows no histories
//	                      └──▶ Planned       windows in which nothing may fail
//	registry of owners ──────▶ Owners
//	problems of the service ─▶ Told
//
// All checkers are functions of what was recorded; none asks how long anything took,
// except Linear's bound of its search, and Told, whose limits follow the pace of the
// machine. A violation is never a matter of a slow machine.
//
// # What each finds
//
// Each has a test in which a bug is put into a sound run and found:
//
//   - [Ledger]: an acknowledged write that is lost, one that is executed twice or that
//     nobody sent, one that was refused or said not to have run and did, a stale read, a
//     balance that does not follow, an answer out of the order of time, a refusal for want
//     of money that was there, a key answered in two ways.
//   - [Linear]: the same by search, with porcupine, on accounts within its bounds.
//   - [Transfers]: half a transfer, one done twice, given to somebody else, acknowledged
//     and not done, refused and done.
//   - [Planned]: a failed request in a window.
//   - [Owners]: two owners at a time (TestTwoOwnersAreAViolation, and package owners).
//   - [Told]: a fault that the service does not name, names late or in other words, and a
//     problem that it names and that is not so.
package check

// Tests for the statements in the package comment:
//
//   - What each finds: TestTheLedgerFindsEveryBug, TestTheSearchFindsWhatIsNotLinear,
//     TestTransfersFindsMoneyMadeAndLost, TestAFailedRequestIsFoundInItsWindow,
//     TestToldFindsWhatWasNotNamedAndWhatWasNotSo
