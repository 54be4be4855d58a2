package reminders

import (
	"sync"
	"time"
)

// warnEvery is the minimum time between two warnings of a logLimit.
const warnEvery = 10 * time.Second

// A logLimit limits a warning that an outage of the store causes for every shard or entity. The zero value is ready
// to use.
type logLimit struct {
	mu      sync.Mutex
	next    time.Time
	omitted int
}

// admit reports whether to log a warning, and how many were omitted since the previous one.
func (l *logLimit) admit(now time.Time) (omitted int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Before(l.next) {
		l.omitted++
		return 0, false
	}

	omitted, l.omitted, l.next = l.omitted, 0, now.Add(warnEvery)
	return omitted, true
}
