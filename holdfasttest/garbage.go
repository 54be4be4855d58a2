package holdfasttest

import (
	"runtime/debug"
	"sync"
)

// gcPercent lets the heap of a single test grow to some hundred megabytes. Restarting nodes produces a lot of garbage,
// and collecting it less often saves a quarter of the time.
const gcPercent = 800

// collector divides gcPercent among concurrent tests, so that their garbage does not grow with their number.
type collector struct {
	mu       sync.Mutex
	tests    int
	original int // the percentage before the first test
}

var processCollector collector //nolint:gochecknoglobals // the setting affects the whole process

// addTests changes the number of running tests. It restores the original percentage after the last one.
func (c *collector) addTests(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	first := c.tests == 0
	c.tests += n
	switch {
	case first:
		c.original = debug.SetGCPercent(gcPercent)
	case c.tests == 0:
		debug.SetGCPercent(c.original)
	default:
		debug.SetGCPercent(max(gcPercent/c.tests, 100))
	}
}
