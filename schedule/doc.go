// Package schedule runs a function at the times given by a cron expression, once for the whole
// cluster.
//
//	var nightly = schedule.New("close-day", "0 3 * * *", "Europe/Berlin",
//		func(ctx context.Context, r sharding.Router, due time.Time) error {
//			return closeDay.Tell(ctx, r, "ledger", due.Format(time.DateOnly))
//		})
//
// Add the schedule to Config.Entities on every node. The nodes need a journal. The package embeds
// the time zone database (about 450 KB), so it also works in an image that has none.
//
// # Where to start
//
//   - [New] defines a schedule.
//   - [Schedule.Next] shows when it will run.
//
// # Model
//
// Each time that matches the expression is called an occurrence. A schedule runs on one node at a
// time, as a singleton of package daemon named "schedule/NAME". It stores the time of the last
// finished occurrence in the journal. A new schedule ignores occurrences from before it first
// started in the cluster.
//
// Occurrences run in order, one at a time. If an occurrence is due while an earlier one is
// running or while the cluster is down, it runs as soon as possible. With [Settings.SkipMissed],
// only the latest of the overdue occurrences runs.
//
// # Daylight saving time
//
// When the clocks go forward, a time in the skipped period runs at the end of that period, so "30
// 2 * * *" runs at 3:00 that day. If the period contains several matching times, they result in
// one occurrence. When the clocks go back, a time that occurs twice runs only the first time.
//
// These rules do not apply to an expression that matches every hour, such as "*/15 * * *
// *". Such a schedule keeps its regular interval: it runs during the repeated hour too, and
// does not make up for the skipped hour.
//
// # Changing a schedule
//
// A rolling update may change the expression and the time zone. The change takes effect when the
// schedule moves to an updated node. Occurrences before that moment, including missed ones,
// follow the old expression, and later occurrences follow the new one. No occurrence is repeated,
// even if the schedule moves back to an old node.
//
// However, if you move a daily job from 3:00 to 4:00 and the change takes effect between those
// times, the job runs twice that day. If you move it from 4:00 to 3:00 in the same period, it
// does not run that day. To rename a schedule, set [Settings.Formerly].
//
// # Failures
//
// If the function returns an error or panics, it is retried with a backoff of 1 second to 1 minute,
// and later occurrences wait until it succeeds or an operator runs "holdfast schedules skip". The
// failure is logged, and reported by "holdfast status" and the metric holdfast_background_failing. If
// the function returns a rejection (sharding.Reject), the rejection is logged and the occurrence is
// finished.
//
// If the schedule moves, the function has 3 seconds to finish. After that, or if the node fails, ctx
// is canceled and the next node runs the function again. If the function ignores ctx, it may still
// be running on the old node at that point.
// After the journal has been restored from a backup, the occurrences since that backup run again,
// with the same idempotency keys.
//
// Entities recognize a repeated command for only 30 days. An occurrence that is more than 29 days
// overdue is therefore dropped, and an error is logged.
//
// # Guarantees
//
//  1. The function runs at least once for each occurrence that is not skipped or dropped (see
//     Failures). The commands that it sends through its router take effect once on durable entities, if
//     each attempt sends the same commands.
//  2. Occurrences run in order. They overlap only if the function ignores ctx or its node is paused.
//  3. Changes of daylight saving time neither lose nor repeat the run of a daily job. See Daylight
//     saving time for other expressions.
//  4. Changing the expression neither loses nor repeats an occurrence that both expressions
//     have.
//  5. A finished occurrence is not repeated after a graceful stop or a copy of the journal.
package schedule

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestOccurrencesUnderFaults
//   - Guarantee 2: TestMissedOccurrences, TestOverlappingRuns
//   - Guarantee 3: TestDaylightSavingTime
//   - Guarantee 4: TestRollingUpdate, TestChangedExpression
//   - Guarantee 5: TestSimulatedOperations
