package pacing

import "time"

const (
	// shortQueue is the number of runnable goroutines, for two processors, from which a throttle may start.
	shortQueue = 16
	// longRound is the duration of a round from which the throttle reduces the turns. A renewal takes a few rounds.
	longRound = 200 * time.Millisecond
	// trialPeriod is the time within which the fewest turns must shorten the run queue.
	trialPeriod = 3 * time.Second
	// restPeriod is the time for which a throttle that has not helped stays off.
	restPeriod = time.Minute
)

// A throttle limits the turns for requests that are so expensive that a few dozen of them cost the node its session.
// It is guarded by Pacer.mu.
//
// A short run queue is normal for a busy node, so the throttle starts only when the session is about to expire. Unlike
// ordinary pacing, it measures the rounds, because the right number of turns depends on the cost of a request.
type throttle struct {
	turns int // 0 while the throttle is off
	// trialStart is when the turns reached their minimum or the run queue last shrank, and trialQueue its length then.
	trialStart time.Time
	trialQueue int
	resumeAt   time.Time
}

func (t *throttle) isOn() bool { return t.turns > 0 }

// start turns the throttle on if the conditions require it, and reports whether it did.
func (t *throttle) start(now time.Time, lateness float64, runnable, scale int) bool {
	if lateness < criticalAt || runnable < shortQueue*scale || now.Before(t.resumeAt) {
		return false
	}
	*t = throttle{turns: scale}
	return true
}

// adjust sets the turns after a round, and reports whether the node still needs them. waiting is the number of requests
// that wait for a turn.
func (t *throttle) adjust(now time.Time, round time.Duration, runnable, waiting, scale int) (needed bool) {
	if round < longRound {
		t.trialStart = time.Time{}
		needed = waiting > t.turns
		if needed {
			t.turns += max(t.turns/8, 1)
		}
		return needed
	}

	t.turns = max(t.turns/2, scale)
	switch {
	case t.turns > scale:
	case t.trialStart.IsZero() || runnable < t.trialQueue:
		t.trialStart, t.trialQueue = now, runnable
	case now.Sub(t.trialStart) >= trialPeriod: // other goroutines keep the processors busy
		*t = throttle{resumeAt: now.Add(restPeriod)}
	}
	return t.isOn()
}
