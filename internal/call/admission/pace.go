package admission

import (
	"sync/atomic"
	"time"
)

// minSamples is the number of samples from which a Pace has an estimate.
const minSamples = 3

// A Pace estimates a service time as the mean of the last eight samples without
// the largest, so that a single slow call or a pause causes no rejections.
//
// The zero value is ready for use. Calls of Add and Reset must not be concurrent,
// but Estimate may be called at any time.
type Pace struct {
	estimate atomic.Int64
	samples  [8]time.Duration
	n, next  uint8
}

// Add records a sample.
func (p *Pace) Add(d time.Duration) {
	p.samples[p.next] = d
	p.next = (p.next + 1) % uint8(len(p.samples))
	if p.n = min(p.n+1, uint8(len(p.samples))); p.n < minSamples {
		return
	}
	var sum, largest time.Duration
	for _, s := range p.samples[:p.n] {
		sum, largest = sum+s, max(largest, s)
	}
	p.estimate.Store(int64((sum - largest) / time.Duration(p.n-1)))
}

// Reset discards all samples.
func (p *Pace) Reset() {
	p.n, p.next = 0, 0
	p.estimate.Store(0)
}

// Estimate returns the service time, or zero if there are too few samples.
func (p *Pace) Estimate() time.Duration { return time.Duration(p.estimate.Load()) }
