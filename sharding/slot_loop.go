package sharding

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// slotLoopTick is how often slotLoop checks the deadlines of watched slots. Events wake it
	// immediately.
	slotLoopTick = 10 * time.Millisecond
	// roomTick is the same while a lane's queue is full.
	roomTick = time.Millisecond
)

// slotQueue is the queue of the slots that slotLoop advances next.
type slotQueue struct {
	mu     sync.Mutex
	slots  []*slot
	all    bool // and all watched slots
	wakeup wait.Signal
}

// add is called with the slot's lock held.
func (l *slotQueue) add(s *slot) {
	l.mu.Lock()
	l.slots = append(l.slots, s)
	l.mu.Unlock()
	l.wakeup.Notify()
}

// wake has slotLoop advance all watched slots.
func (l *slotQueue) wake() {
	l.mu.Lock()
	l.all = true
	l.mu.Unlock()
	l.wakeup.Notify()
}

func (l *slotQueue) drain(spare []*slot) (slots []*slot, all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	slots, all = l.slots, l.all
	l.slots, l.all = spare[:0], false
	return slots, all
}

// ensureScheduled has slotLoop advance the slot, unless it will do so anyway.
func (s *slot) ensureScheduled() {
	if !s.scheduled {
		s.schedule()
	}
}

// schedule makes slotLoop advance the slot now, instead of at the next tick. Use it only for rare events such as moves,
// because advancing a slot visits all its waiting calls.
func (s *slot) schedule() {
	s.scheduled = true
	s.region.regions.slotQueue.add(s)
}

// slotLoop advances single slots after their events, and all watched ones after a change of the
// table and at each tick, for their deadlines.
func (r *Regions) slotLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var watched, spare []*slot
	var next time.Time // of the next check of all watched slots

	for {
		r.turns.Add(1)
		due, all := r.slotQueue.drain(spare)
		if r.hasUnstarted.Swap(false) {
			for _, region := range r.byType {
				region.startDormant()
			}
		}

		now := time.Now()
		if len(watched) > 0 {
			r.awake.skipPause(next, now)
		}

		all = all || !now.Before(next)
		pause := slotLoopTick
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

		// If all watched slots are advanced below, the due ones only have to join them.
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

		// An event must not postpone the next full check, or frequent events would prevent it.
		if at := time.Now().Add(pause); all || at.Before(next) {
			next = at
		}

		// Without watched slots there are no deadlines, so an idle node needs no timer.
		var tick <-chan time.Time
		if len(watched) > 0 {
			timer.Reset(time.Until(next))
			tick = timer.C
		}

		select {
		case <-ctx.Done():
			return
		case <-r.slotQueue.wakeup:
		case <-tick:
		}
	}
}
