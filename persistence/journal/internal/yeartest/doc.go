// Package yeartest (for Holdfast's own use) runs a small bank for two simulated years on a store,
// within minutes:
//
//	func TestTwoYears(t *testing.T) {
//		yeartest.Run(t, yeartest.Store{Open: func(t *testing.T) journal.Journal { … }})
//	}
//
// In the bank, accounts receive deposits, which callers retry within [Retention]. Reminders
// pay interest. Workflows transfer money, and sleep for days between two calls. A view
// follows the accounts.
//
// The simulation randomly adds idle days, bursts of calls, stopped or killed processes, and
// clocks that are wrong by days. It checks the results against a simple model:
//
//   - A command that is retried within Retention gets its first reply and does not run
//     again.
//   - Interest is paid once for each month, and never early.
//   - A transfer moves its money once, even if it is started again.
//   - The view has the same sums as the accounts.
//
// [Carts] runs another program for a year, to measure what expired entities leave in the store.
//
// The simulation runs in a testing/synctest bubble, so the store's own timers also follow
// the simulated time. Run logs its random seed. To repeat a run, set
// HOLDFAST_TEST_YEARS_SEED to that seed.
package yeartest
