package remote

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Deadlines enforces the deadlines of the requests (asks) in each [Outbox] of a
// transport. It sleeps until a deadline has passed, and then fails the overdue requests
// once per [Tick] until no request is waiting for a reply. Create one with [NewDeadlines];
// the zero value is not usable.
type Deadlines struct {
	timer *time.Timer
	// earliest is the deadline for which timer is set, or nil.
	earliest atomic.Pointer[time.Time]

	mu    sync.Mutex
	boxes map[*Outbox]struct{}
}

// NewDeadlines returns a Deadlines without outboxes.
func NewDeadlines() *Deadlines {
	return &Deadlines{timer: time.NewTimer(Tick), boxes: map[*Outbox]struct{}{}}
}

// Run expires asks until ctx is done.
func (d *Deadlines) Run(ctx context.Context) {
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
func (d *Deadlines) expire(now time.Time) int {
	d.mu.Lock()
	boxes := make([]*Outbox, 0, len(d.boxes))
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
func (d *Deadlines) checkAfter(deadline time.Time) {
	if d.covers(deadline) {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.covers(deadline) {
		d.earliest.Store(new(deadline))
		d.timer.Reset(time.Until(deadline.Add(Tick)))
	}
}

// covers reports whether the timer is set for deadline or an earlier one.
func (d *Deadlines) covers(deadline time.Time) bool {
	earliest := d.earliest.Load()
	return earliest != nil && !earliest.After(deadline)
}

func (d *Deadlines) add(o *Outbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.boxes[o] = struct{}{}
}

func (d *Deadlines) remove(o *Outbox) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.boxes, o)
}
