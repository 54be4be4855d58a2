package remote

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// Deadlines enforces the deadlines of the requests (asks) in each [Outbox] of a
// transport. Once per [Tick], it fails the requests whose deadline has passed. It sleeps
// while no request is waiting for a reply. Create one with [NewDeadlines]; the zero value
// is not usable.
type Deadlines struct {
	idle atomic.Bool
	wake wait.Signal

	mu    sync.Mutex
	boxes map[*Outbox]struct{}
}

// NewDeadlines returns a Deadlines without outboxes.
func NewDeadlines() *Deadlines {
	return &Deadlines{wake: wait.NewSignal(), boxes: map[*Outbox]struct{}{}}
}

// Run expires asks until ctx is done.
func (d *Deadlines) Run(ctx context.Context) {
	t := time.NewTimer(Tick)
	defer t.Stop()
	for {
		if d.expire(time.Now()) == 0 {
			d.idle.Store(true)
			// An ask that was posted before idle was set did not wake us.
			if d.expire(time.Now()) == 0 {
				select {
				case <-d.wake:
				case <-ctx.Done():
					return
				}
			}
			d.idle.Store(false)
		}

		t.Reset(Tick)
		select {
		case <-t.C:
		case <-ctx.Done():
			return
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

// wakeIfIdle wakes Run if it sleeps.
func (d *Deadlines) wakeIfIdle() {
	if d.idle.Load() && d.idle.CompareAndSwap(true, false) {
		d.wake.Notify()
	}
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
