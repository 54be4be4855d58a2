package pacing

import (
	"container/list"
	"sync/atomic"
	"time"
)

// rateInterval is the minimum time over which a rate is measured.
const rateInterval = 5 * time.Second

// A lane has the turns for one kind of work. Except for unpaced, its fields are guarded by Pacer.mu.
type lane struct {
	left    int       // the unused turns of this round
	waiting list.List // of waiter, in order of arrival

	// unpaced counts the callers that have passed without pacing since the time measured.
	unpaced  atomic.Int64
	measured time.Time
	// rates has their number per second in the last two intervals. The later one may include the start of a spike.
	rates [2]float64
}

type waiter struct {
	turn  chan struct{}
	since time.Time
}

// first returns the earliest waiter, which must exist.
func (l *lane) first() waiter {
	w, _ := l.waiting.Front().Value.(waiter)
	return w
}

// take uses one of the round's remaining turns, and reports whether there was one.
func (l *lane) take() bool {
	if l.left == 0 {
		return false
	}
	l.left--
	return true
}

// grant starts a round with the given turns, or with enough to keep up the earlier rate over the elapsed time.
func (l *lane) grant(turns int, elapsed time.Duration) {
	l.left = max(turns, int(min(l.rates[0], l.rates[1])*elapsed.Seconds()))
	for l.waiting.Len() > 0 && l.take() {
		close(l.first().turn)
		l.waiting.Remove(l.waiting.Front())
	}
}

// measureRate updates the rates if an interval has passed.
func (l *lane) measureRate(now time.Time) {
	if elapsed := now.Sub(l.measured); elapsed >= rateInterval {
		l.rates = [2]float64{l.rates[1], float64(l.unpaced.Swap(0)) / elapsed.Seconds()}
		l.measured = now
	}
}
