package sharding

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// steerTick is how often steer checks the deadlines of watched slots. Events wake it
	// immediately.
	steerTick = 10 * time.Millisecond
	// roomTick is the same while a lane's queue is full.
	roomTick = time.Millisecond
)

// steerList is the queue of the slots that steer advances next.
type steerList struct {
	mu    sync.Mutex
	slots []*slot
	all   bool // and all watched slots
	bell  wait.Bell
}

// add is called with the slot's lock held.
func (l *steerList) add(s *slot) {
	l.mu.Lock()
	l.slots = append(l.slots, s)
	l.mu.Unlock()
	l.bell.Ring()
}

// wake has steer advance all watched slots.
func (l *steerList) wake() {
	l.mu.Lock()
	l.all = true
	l.mu.Unlock()
	l.bell.Ring()
}

func (l *steerList) drain(spare []*slot) (slots []*slot, all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	slots, all = l.slots, l.all
	l.slots, l.all = spare[:0], false
	return slots, all
}

// ensureScheduled has steer advance the slot, unless it will do so anyway.
func (s *slot) ensureScheduled() {
	if !s.scheduled {
		s.schedule()
	}
}

// schedule has steer advance the slot now, also if it is watched: an event has come that the
// slot may wait for. It is for events that are as rare as moves, not for each call, because
// advancing a slot goes over all its waiting calls.
func (s *slot) schedule() {
	s.scheduled = true
	s.region.set.steerList.add(s)
}

// steer advances single slots after their events, and all watched ones after a change of the
// table and at each tick, for their deadlines.
func (r *Regions) steer(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var watched, spare []*slot
	var next time.Time // of the next check of all watched slots
	for {
		r.turns.Add(1)
		due, all := r.steerList.drain(spare)
		if r.hasUnstarted.Swap(false) {
			for _, region := range r.regions {
				region.startDormant()
			}
		}
		now := time.Now()
		if len(watched) > 0 {
			r.awake.skipPause(next, now)
		}
		all = all || !now.Before(next)
		pause := steerTick
		advance := func(s *slot) (keep bool) {
			s.mu.Lock()
			defer s.unlock()
			keep, soon := s.advance(now)
			if soon {
				pause = roomTick
			}
			s.scheduled = keep
			return keep
		}
		for _, s := range due {
			if !s.watched {
				s.watched = true
				watched = append(watched, s)
			}
			if !all {
				advance(s)
			}
		}
		if all {
			watched = slices.DeleteFunc(watched, func(s *slot) bool {
				s.watched = advance(s)
				return !s.watched
			})
		}
		clear(due)
		spare = due
		if at := time.Now().Add(pause); all || at.Before(next) {
			next = at
		}
		var tick <-chan time.Time
		if len(watched) > 0 {
			timer.Reset(time.Until(next))
			tick = timer.C
		}
		select {
		case <-ctx.Done():
			return
		case <-r.steerList.bell:
		case <-tick:
		}
	}
}
