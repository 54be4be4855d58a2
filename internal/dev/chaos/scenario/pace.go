package scenario

import (
	"crypto/sha256"
	"sync"
	"time"
)

// busy is the pace from which nodes fall silent for want of a processor, and say so.
const busy = 3

// pace is how much slower than at its best this machine was at a time: 1 is as fast.
type pace struct {
	at   time.Duration
	slow float64
}

// timeSampleWork times a few milliseconds of work, which takes longer on a busy machine.
func timeSampleWork() time.Duration {
	began := time.Now()
	block := make([]byte, 1<<20)
	for range 5 {
		block[0] = sha256.Sum256(block)[0]
	}
	return time.Since(began)
}

// best is how long the work takes at best, of some tries.
var best = sync.OnceValue(func() time.Duration { //nolint:gochecknoglobals // a property of the machine
	least := timeSampleWork()
	for range 20 {
		least = min(least, timeSampleWork())
	}
	return least
})

// slowness measures the machine now.
func slowness() float64 { return max(1, float64(timeSampleWork())/float64(best())) }

// slowestPace is the slowest pace between two times.
func slowestPace(paces []pace, from, to time.Duration) float64 {
	slow := 1.
	for _, p := range paces {
		if p.at >= from && p.at <= to {
			slow = max(slow, p.slow)
		}
	}
	return slow
}

// meanPace returns the mean of the paces between two times, or 1 if there are none.
func meanPace(paces []pace, from, to time.Duration) float64 {
	sum, n := 0., 0.
	for _, p := range paces {
		if p.at >= from && p.at <= to {
			sum, n = sum+p.slow, n+1
		}
	}
	if n == 0 {
		return 1
	}
	return sum / n
}
