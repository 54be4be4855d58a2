package limit

import (
	"container/list"
	"context"
	"time"

	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// Steps outside a full queue do not poll. Neither do queued steps on a node that is short of memory. They leave
// their address with the entity, which wakes them when there is room or a slot. Addresses are not stored. After a
// restart of the entity, such a step returns at its next poll, and may have lost its place.

const (
	// maxOutside limits the addresses of steps outside the queue of one key.
	maxOutside = 100_000
	// LongestPoll is the longest time for which a step relies on a wakeup.
	LongestPoll = 10 * time.Minute
)

// SleepRequest announces that a step will not call for some time.
type SleepRequest struct {
	Step history.Address `json:"step"`
	For  time.Duration   `json:"for"`
}

// sleepers holds the steps that wait for a wakeup from an entity.
type sleepers struct {
	// queued has the steps in the queue, by ticket.
	queued map[string]history.Address
	// outside lists the addresses of the other steps in the order of their arrival, and byTicket indexes it.
	outside  list.List
	byTicket map[string]*list.Element
	// invited counts the steps that have been woken since the last tick, and have not joined the queue.
	invited int
	// until is when all sleepers will have called again.
	until time.Time
	// tick calls the entity at nextTick, because sleepers do not notice expired slots or a new size.
	tick     *time.Timer
	nextTick time.Time
}

func (s *sleepers) any() bool { return len(s.queued)+s.outside.Len() > 0 && time.Now().Before(s.until) }

// remove forgets a step.
func (s *sleepers) remove(ticket string) {
	delete(s.queued, ticket)
	if e := s.byTicket[ticket]; e != nil {
		s.outside.Remove(e)
		delete(s.byTicket, ticket)
	}
}

// addSleeper adds a sleeper, and reports whether it will be woken.
func (k *limitEntity) addSleeper(q SleepRequest) bool {
	s, ticket, until := &k.sleepers, q.Step.Ticket, time.Now().Add(min(q.For, LongestPoll))
	if s.queued == nil {
		s.queued, s.byTicket = map[string]history.Address{}, map[string]*list.Element{}
	}
	switch {
	case !k.limit.cfg.CanWake(q.Step, k.router):
		return false
	case k.leases[ticket] != nil:
		s.queued[ticket], k.leases[ticket].seen = q.Step, until
	case s.byTicket[ticket] != nil:
	case s.outside.Len() >= maxOutside:
		return false
	default:
		s.byTicket[ticket] = s.outside.PushBack(q.Step)
	}

	until = until.Add(LongestPoll) // a busy node may resume the step late
	if until.After(s.until) {
		s.until = until
	}
	return true
}

// wakeSleeper wakes a step if it sleeps in the queue. Its ticket is removed if it no longer waits.
func (k *limitEntity) wakeSleeper(ticket string) {
	step, ok := k.sleepers.queued[ticket]
	if !ok {
		return
	}
	delete(k.sleepers.queued, ticket)
	k.touch(ticket)
	go func() {
		if k.limit.cfg.Wake(k.life, step, k.router) {
			_ = k.limit.Free.Tell(k.life, k.router, k.id, Request{Ticket: ticket}) // otherwise it expires
		}
	}()
}

// inviteSleepers wakes as many steps as the queue has room for, and schedules the next tick.
func (k *limitEntity) inviteSleepers() {
	s := &k.sleepers
	if !s.any() {
		return
	}
	if now := time.Now(); !now.Before(s.nextTick) {
		s.invited, s.nextTick = 0, now.Add(TakeFor)
		s.tick = time.AfterFunc(TakeFor, func() {
			// An empty request makes the entity check for expired slots and a new size, which sleeping steps cannot notice.
			_ = k.limit.Free.Tell(context.Background(), k.router, k.id, Request{}) // otherwise the next poll replaces it
		})
	}
	for ; s.outside.Len() > 0 && len(k.state.Queue)+s.invited < MaxQueue; s.invited++ {
		step, _ := s.outside.Front().Value.(history.Address)
		s.remove(step.Ticket)
		go k.limit.cfg.Wake(k.life, step, k.router)
	}
}

// stopSleepers wakes the steps in the queue, so that they keep their places on the next owner.
func (k *limitEntity) stopSleepers() {
	if k.sleepers.tick != nil {
		k.sleepers.tick.Stop()
	}
	for ticket := range k.sleepers.queued {
		k.wakeSleeper(ticket)
	}
}
