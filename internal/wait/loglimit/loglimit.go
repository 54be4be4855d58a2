// Package loglimit limits warnings that would otherwise flood the log.
package loglimit

import (
	"sync"
	"time"
)

// warnEvery is the minimum time between two warnings of a Limit.
const warnEvery = 10 * time.Second

// A Limit limits a warning that an outage of the store causes for every shard or entity. The zero value is ready
// to use.
type Limit struct {
	mu      sync.Mutex
	next    time.Time
	omitted int
}

// Admit reports whether to log a warning, and how many were omitted since the previous one.
func (l *Limit) Admit(now time.Time) (omitted int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Before(l.next) {
		l.omitted++
		return 0, false
	}

	omitted, l.omitted, l.next = l.omitted, 0, now.Add(warnEvery)
	return omitted, true
}
