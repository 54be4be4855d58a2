package sharding

import (
	"sync/atomic"
	"time"
)

// minPause is how late slotLoop must be to conclude that the process was stopped for that time. On a
// busy machine it is less late.
const minPause = time.Second

// awakeClock excludes the time for which this process was paused, so that a pause does not use up the time that
// entities have to stop.
type awakeClock struct{ pausedNanos atomic.Int64 }

func (c *awakeClock) now() time.Time { return time.Now().Add(-time.Duration(c.pausedNanos.Load())) }

// skipPause records a pause if slotLoop, which should have run at due, is more than minPause late.
func (c *awakeClock) skipPause(due, now time.Time) {
	if late := now.Sub(due); late > minPause {
		c.pausedNanos.Add(int64(late))
	}
}
