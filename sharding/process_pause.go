package sharding

import (
	"sync/atomic"
	"time"
)

// minPause is how late slotLoop must be to conclude that the process was stopped for that time. On a
// busy machine it is less late.
const minPause = time.Second

// awakeClock is a clock that stands still while this process is stopped. So entities are not cut
// off for a time in which they could not run.
type awakeClock struct{ pausedNanos atomic.Int64 }

func (c *awakeClock) now() time.Time { return time.Now().Add(-time.Duration(c.pausedNanos.Load())) }

// skipPause leaves out the time for which the process was stopped. slotLoop was due at a time and runs
// only now.
func (c *awakeClock) skipPause(due, now time.Time) {
	if late := now.Sub(due); late > minPause {
		c.pausedNanos.Add(int64(late))
	}
}
