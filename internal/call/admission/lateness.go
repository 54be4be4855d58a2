package admission

import "time"

// lateness detects that nearly all operations of a flow complete after their callers' deadline.
//
// A knee can miss that. Each entity has one operation in progress, so a flood of calls to a limited number of entities
// keeps the concurrency constant, and its queue looks like a slow store.
type lateness struct {
	// since is the start of the current period, or zero. A period starts when a call with this timeout is late.
	since   time.Time
	timeout time.Duration
	// late and timely count the completed operations that have started in the period. Earlier ones may only have
	// waited for the end of an outage.
	late, timely int
	// longest is the longest timeout of a recent slow call that was in time, and longestAt is when that call finished.
	longest   time.Duration
	longestAt time.Time
}

// addFast records an operation that has not waited in the store.
func (l *lateness) addFast() { l.timely++ }

// addSlow records a slow operation of c with its start time. It reports whether a period has finished in which at least
// three quarters of the calls were late, and no caller had much more time. The store may be slow without being saturated,
// and a lower limit would harm such a caller.
func (l *lateness) addSlow(now, began time.Time, c Call) bool {
	late := !c.Deadline.IsZero() && !now.Before(c.Deadline)
	if expired := now.Sub(l.longestAt) > maxOverload; !late && (expired || c.timeout() >= l.longest.Truncate(baseTarget)) {
		l.longest, l.longestAt = c.timeout(), now
	} else if expired {
		l.longest = 0
	}

	switch {
	case l.since.IsZero() || now.Sub(l.since) > maxOverload:
		if late {
			l.since, l.timeout, l.late, l.timely = now, c.timeout(), 0, 0
		}
		return false
	case began.Before(l.since):
		return false
	case late:
		l.late++
	default:
		l.timely++
	}

	if now.Sub(l.since) < 3*l.timeout/2 || l.late+l.timely < minLosses {
		return false
	}
	l.since = time.Time{}
	return l.late >= 3*l.timely && l.longest <= 2*l.timeout
}
