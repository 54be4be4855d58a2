package admission

import (
	"sync"
	"time"
)

const (
	// Target is the queueing delay of an overloaded resource.
	Target = 250 * time.Millisecond
	// Negligible is the wait below which callers need not consult a Policy.
	Negligible = time.Millisecond
	// interval is how long misses must continue to indicate overload, and how long
	// they must stop to end it.
	interval = time.Second
	// maxSharedWait is the wait for a shared resource that counts as a miss even if
	// the call is admitted.
	maxSharedWait = 2 * time.Second
	// maxQueued is the queue length from which a wait above the target is rejected
	// even without overload. It limits the memory of waiting calls.
	maxQueued = 10_000
)

// Queue describes the work ahead of a call.
type Queue struct {
	// Len is the number of waiting calls.
	Len int
	// Wait is the predicted time until all of them have been served.
	Wait time.Duration
	// Turn is the time that the resource needs for one call or batch.
	Turn time.Duration
	// Shared is set for a resource that many entities use. Their mailboxes hide most
	// of its queue, and its delay affects unrelated callers.
	Shared bool
}

// target returns the wait that is acceptable under overload. It covers two turns,
// so that the resource never runs out of work. A distant deadline raises it, because
// it shows that the caller is prepared to wait.
func (q Queue) target(now, deadline time.Time) time.Duration {
	return max(Target, 2*q.Turn, deadline.Sub(now)/40)
}

// A Policy tracks whether a resource is overloaded. The zero value is ready for
// use, and it is safe for concurrent use.
type Policy struct {
	mu sync.Mutex
	// first and last delimit the current series of misses.
	first, last time.Time
}

// Admit reports whether a call may join q. A zero deadline means none.
func (p *Policy) Admit(now, deadline time.Time, q Queue) bool {
	left := deadline.Sub(now)
	late := !deadline.IsZero() && q.Wait+q.Turn > left/4*3
	if late || q.Wait > q.target(now, deadline) && (q.Len >= maxQueued || p.overloaded(now)) {
		p.Miss(now)
		return false
	}
	if q.Shared && q.Wait > max(maxSharedWait, left/5) {
		p.Miss(now)
	}
	return true
}

// Serve reports whether the call at the head of the queue should run. q describes
// the calls behind it. It should not if it cannot finish before its deadline, or if
// the queue of an overloaded resource is far too long.
func (p *Policy) Serve(now, deadline time.Time, q Queue) bool {
	late := q.Len > 0 && !deadline.IsZero() && deadline.Sub(now) <= q.Turn
	if !late && (q.Wait <= 2*q.target(now, deadline) || !p.overloaded(now)) {
		return true
	}
	p.Miss(now)
	return false
}

// Miss records a call that the queue has delayed for too long.
func (p *Policy) Miss(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.last) > interval {
		p.first = now
	}
	if now.After(p.last) {
		p.last = now
	}
}

func (p *Policy) overloaded(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Sub(p.last) <= interval && p.last.Sub(p.first) >= interval
}
