package remote

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// deadlines enforces the deadlines of the requests (asks) in each [outbox] of an endpoint. It sleeps until a deadline
// has passed, and then fails the overdue requests once per [tick] until no request is waiting for a reply.
type deadlines struct {
	timer *time.Timer
	// earliest is the deadline for which timer is set, or nil.
	earliest atomic.Pointer[time.Time]

	mu    sync.Mutex
	boxes map[*outbox]struct{}
}

// newDeadlines returns a deadlines without outboxes.
func newDeadlines() *deadlines {
	return &deadlines{timer: time.NewTimer(tick), boxes: map[*outbox]struct{}{}}
}

// Run expires asks until ctx is done.
func (d *deadlines) Run(ctx context.Context) {
	for {
		select {
		case <-d.timer.C:
		case <-ctx.Done():
			return
		}

		d.earliest.Store(nil) // first, so that each ask is either counted below or sets the timer itself
		if d.expire(time.Now()) > 0 {
			d.checkAfter(time.Now())
		}
	}
}

// expire fails the overdue asks and returns the number of open ones.
func (d *deadlines) expire(now time.Time) int {
	d.mu.Lock()
	boxes := make([]*outbox, 0, len(d.boxes))
	for o := range d.boxes {
		boxes = append(boxes, o)
	}
	d.mu.Unlock()
	open := 0
	for _, o := range boxes {
		open += o.Expire(now)
	}
	return open
}

// checkAfter makes Run check the asks at most one tick after deadline.
func (d *deadlines) checkAfter(deadline time.Time) {
	if d.covers(deadline) {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.covers(deadline) {
		d.earliest.Store(new(deadline))
		d.timer.Reset(time.Until(deadline.Add(tick)))
	}
}

// covers reports whether the timer is set for deadline or an earlier one.
func (d *deadlines) covers(deadline time.Time) bool {
	earliest := d.earliest.Load()
	return earliest != nil && !earliest.After(deadline)
}

func (d *deadlines) add(o *outbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.boxes[o] = struct{}{}
}

func (d *deadlines) remove(o *outbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.boxes, o)
}
