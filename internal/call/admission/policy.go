package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// interval is the minimum time over which a Policy counts calls.
	interval = 500 * time.Millisecond
	// A resource is overloaded if at least one in failureShare calls fails.
	failureShare = 10
	// maxWait is the longest wait for an overloaded resource.
	maxWait = 500 * time.Millisecond
	// maxOverload is how long an overload lasts unless calls are lost again. Without this limit,
	// workers that retry rejected calls would prolong it for as long as they run.
	maxOverload = time.Minute
	// assumedTimeout applies to a call without a deadline.
	assumedTimeout = 10 * time.Second
)

// Call describes a call in a queue.
type Call struct {
	// Arrived is when the call started to wait.
	Arrived time.Time
	// Deadline is when its caller stops waiting. It may be zero.
	Deadline time.Time
}

func (c Call) timeout() time.Duration {
	if c.Deadline.IsZero() {
		return assumedTimeout
	}
	return c.Deadline.Sub(c.Arrived)
}

// maxWait returns how long c may wait for an overloaded resource.
func (c Call) maxWait() time.Duration { return min(maxWait, c.timeout()/4) }

// A Policy tracks whether a resource is overloaded. The zero value is ready for
// use, and it is safe for concurrent use.
type Policy struct {
	// watching is set from the first lost call until the queue has recovered.
	watching atomic.Bool

	mu sync.Mutex
	// served and failed count the calls of the current interval. failed includes lost and rejected calls.
	began          time.Time
	served, failed int
	// The overload started at since. It ends at until, unless more calls fail.
	since, until time.Time
	// timeout is the longest timeout of a lost call.
	timeout time.Duration
}

// Watching reports whether calls have been lost recently. If not, Admit and Serve return true.
func (p *Policy) Watching() bool { return p.watching.Load() }

// Admit reports whether c may join a queue whose oldest call arrived at the given time.
func (p *Policy) Admit(now time.Time, c Call, oldest time.Time) bool {
	if !p.Watching() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// In a flood, the arrivals of a moment keep the resource busy for all of maxWait.
	return !p.reject(now, c, now.Sub(oldest) > c.maxWait()/20 || now.Sub(c.Arrived) > c.maxWait())
}

// Serve reports whether c, which is at the head of the queue, should run. It always
// should if it is the last call, or if it is required, which means that it cannot be retried.
func (p *Policy) Serve(now time.Time, c Call, last, required bool) bool {
	if !p.Watching() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reject(now, c, !last && !required && now.Sub(c.Arrived) > c.maxWait()) {
		return false
	}
	p.served++
	if (last && !now.Before(p.until)) || (now.Sub(p.began) >= interval && !p.failing()) {
		p.reset()
	}
	return true
}

// Lost records that the caller of c stopped waiting while c was in the queue.
func (p *Policy) Lost(now time.Time, c Call) {
	if now.Sub(c.Arrived) < c.timeout()/10 { // the queue is not to blame
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.watching.Swap(true) {
		p.began, p.served, p.failed, p.timeout = now, 0, 0, 0
	}
	p.timeout = max(p.timeout, c.timeout())
	p.recordFailure(now)
}

// Idle records that the queue is empty.
func (p *Policy) Idle(now time.Time) {
	if !p.Watching() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !now.Before(p.until) {
		p.watching.Store(false)
	}
}

// Reset forgets the lost calls, because the queue was not their cause.
func (p *Policy) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reset()
}

func (p *Policy) reset() {
	p.until = time.Time{}
	p.watching.Store(false)
}

// reject reports whether to reject c, and if so counts it.
func (p *Policy) reject(now time.Time, c Call, delayed bool) bool {
	if !delayed || !now.Before(p.until) || c.timeout() > 2*p.timeout {
		return false
	}
	if now.Sub(p.since) > maxOverload {
		p.reset()
		return false
	}
	p.recordFailure(now)
	return true
}

func (p *Policy) recordFailure(now time.Time) {
	p.failed++
	if now.Sub(p.began) < interval {
		return
	}
	if !now.Before(p.until) {
		p.since = now
	}
	p.until = (time.Time{})
	if p.failing() {
		p.until = now.Add(2 * interval)
	}
	p.began, p.served, p.failed = now, 0, 0
}

func (p *Policy) failing() bool { return p.failed*failureShare >= p.served+p.failed }

func (p *Policy) overloaded(now time.Time) bool {
	if !p.Watching() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Before(p.until)
}
