package schedule

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/wiring/scheduled"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// maxAhead is how far the progress may be ahead of the clock without being reported.
	maxAhead = 10 * time.Minute
	// maxSkipped is the highest number of occurrences that an operator is assumed to skip in advance.
	maxSkipped = 100
)

// isAhead reports whether future occurrences count as finished because a clock is wrong, or was wrong when p was stored.
func (p progress) isAhead(c calendar, now time.Time) bool {
	due := c.next(now)
	if p.Done.Sub(now) <= maxAhead || due.After(p.Done) {
		return false
	}

	// An operator can also skip future occurrences.
	switch last := p.Last; {
	case last == nil, last.Finished.Sub(now) > maxAhead:
		return true
	case !last.Manual:
		return last.Outcome != scheduled.Skipped || !last.Due.Equal(p.Done)
	}

	// A manual run has replaced the record that would show the reason.
	for range maxSkipped {
		due = c.next(due)
		if due.IsZero() || due.After(p.Done) {
			return false
		}
	}
	return true
}

// reportIfAhead reports a schedule that waits until due because of a wrong clock. It does not reset the progress,
// because that would repeat the occurrences that have run early, and because this node's clock may be the wrong one.
func (o *owner) reportIfAhead(ctx context.Context, due time.Time) {
	now := time.Now()
	if !o.rec.isAhead(o.calendar, now) {
		o.ahead.Store(nil)
		return
	}

	f := sharding.BackgroundFailure{Kind: sharding.KindDaemon, ID: "0", Since: now, Attempts: 1}
	f.Cause = scheduled.AheadPrefix + o.formatTime(due)
	if previous := o.ahead.Load(); previous != nil {
		f.Since = previous.Since
	} else {
		o.log.ErrorContext(ctx, "schedule does not run because its progress is ahead of the clock", slog.Time("due", due))
	}
	o.ahead.Store(&f)
}
