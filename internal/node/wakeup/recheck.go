package wakeup

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/sharding"
)

// series schedules the reads that look for a type's events after a change of the cluster. One read is not enough,
// because a store may show an event with a delay, and a previous owner's last write may still be in flight.
type series struct {
	// changed is set if a new series must start.
	changed bool
	start   time.Time
	// left has the times of the remaining reads, relative to start.
	left []time.Duration
}

const (
	// The reads of a series follow the first one after these times. A new series starts at thirdRead at the earliest.
	secondRead = 100 * time.Millisecond
	thirdRead  = time.Second
	fourthRead = 5 * time.Second
	lastRead   = 15 * time.Second
)

// recordChange records a change. A failover has several in quick succession, which share a series.
func (s *series) recordChange(now time.Time) {
	s.changed = s.changed || now.Sub(s.start) >= secondRead
}

// step reports whether a read is due, and returns the time of the next one, or the zero time.
func (s *series) step(now time.Time) (read bool, next time.Time) {
	if s.changed && now.Sub(s.start) >= thirdRead {
		*s = series{start: now, left: []time.Duration{0, secondRead, thirdRead, fourthRead, lastRead}}
	}
	for len(s.left) > 0 && now.Sub(s.start) >= s.left[0] {
		read, s.left = true, s.left[1:]
	}
	if len(s.left) > 0 {
		next = s.start.Add(s.left[0])
	}
	return read, next
}

// TableReset implements sharding.TableObserver.
func (r *Relay) TableReset(sharding.TableView) {
	clear(r.down)
	r.changeAll()
}

// TableChanged implements sharding.TableObserver. A shard's previous owner may not have sent its last notification,
// and its new owner may send none. The loss of a member affects all types, because any member can commit a transaction.
func (r *Relay) TableChanged(d table.Delta) {
	for _, m := range d.Members {
		if m.Status != member.Down && m.Status != member.Removed {
			continue
		}
		if !r.down[m.ID] {
			r.changeAll()
		}
		r.down[m.ID] = true
		if m.Status == member.Removed {
			delete(r.down, m.ID)
		}
	}

	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range d.Shards {
		c := &d.Shards[i]
		if in := r.inboxes[c.Type]; in != nil && c.Row.State != placement.Moving { // a moving shard still has its owner
			in.rechecks.recordChange(now)
			r.changed.Notify()
		}
	}
}

func (r *Relay) changeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, in := range r.inboxes {
		in.rechecks.recordChange(time.Now())
	}
	r.changed.Notify()
}

// recheckDue requests the reads that are due. It returns a timer for the next one, or nil.
func (r *Relay) recheckDue() <-chan time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	var first time.Time
	for entityType, in := range r.inboxes {
		read, next := in.rechecks.step(time.Now())
		if read {
			r.recheck(entityType)
		}
		if !next.IsZero() && (first.IsZero() || next.Before(first)) {
			first = next
		}
	}

	if first.IsZero() {
		return nil
	}
	return time.After(time.Until(first))
}
