package generation

import (
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/session"
)

// Lease tracks how long the leaders of a node's generation may confirm sessions. A leader
// renews the lease by writing the row. If the row stays unchanged for longer than the lease
// (see [Watch]), no leader can still confirm sessions, regardless of which nodes are alive.
type Lease struct{ until time.Time }

// Touched extends the lease after this leader has written the row. sent is the time at which
// the first attempt of the write was sent.
func (l *Lease) Touched(sent time.Time, lasts time.Duration) { l.extend(sent.Add(lasts)) }

// Heard records the remaining lease time from a leader's reply to a renewal. sent is the time
// at which the renewal was sent. If this node becomes the leader, it can then confirm sessions
// before its first write of the row.
func (l *Lease) Heard(sent time.Time, left time.Duration) { l.extend(sent.Add(left)) }

func (l *Lease) extend(to time.Time) {
	if to.After(l.until) {
		l.until = to
	}
}

// Left returns how long sessions may still be confirmed.
func (l *Lease) Left(now time.Time) time.Duration { return max(0, l.until.Sub(now)) }

// Watch measures how long a node without a session has seen the row unchanged.
type Watch struct {
	version uint64
	since   time.Time
	written bool // it has changed since the first look
}

// Saw records a read of the row that completed at now. A stale read is harmless, because it
// only starts the timer.
func (w *Watch) Saw(r Row, now time.Time) {
	if w.since.IsZero() || w.version != r.Version {
		w.written = !w.since.IsZero()
		w.version, w.since = r.Version, now
	}
}

// Written reports whether the row has changed since the first read.
func (w *Watch) Written() bool { return w.written }

// Idle reports whether the row has a lease that has not been renewed since the first read, and
// may therefore expire soon.
func (w *Watch) Idle(r Row) bool {
	return r.Lease > 0 && !w.since.IsZero() && !w.written && w.version == r.Version
}

// Over reports whether the row's lease has expired on every clock, assuming that the row has
// not changed since it was read. If so, no leader of its generation confirms sessions, and the
// caller may send a claim that replaces exactly this version of the row.
func (w *Watch) Over(r Row, now time.Time) bool {
	left, ok := w.Left(r, now)
	return ok && left < 0
}

// Left returns the time until Over becomes true if the row stays unchanged. It returns false if
// the row has no lease or has not been read yet.
func (w *Watch) Left(r Row, now time.Time) (time.Duration, bool) {
	if r.Lease == 0 || w.since.IsZero() || w.version != r.Version {
		return 0, false
	}
	return session.Outlast(r.Lease) - now.Sub(w.since), true
}
