package workflow

import (
	"container/list"
	"context"
	"time"

	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// Steps outside a full queue do not poll. Neither do queued steps on a node that is short of memory. They leave
// their address with the keeper, which wakes them when there is room or a slot. Addresses are not stored. After a
// restart of the keeper, such a step returns at its next poll, and may have lost its place.

const (
	// maxOutside limits the addresses of steps outside the queue of one key.
	maxOutside = 100_000
	// longestSlotPoll is the longest time for which a step relies on a wakeup.
	longestSlotPoll = 10 * time.Minute
)

// sleepRequest announces that a step will not call for some time.
type sleepRequest struct {
	Step history.Address `json:"step"`
	For  time.Duration   `json:"for"`
}

// sleepers holds the steps that wait for a wakeup from a keeper.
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
	// tick calls the keeper at nextTick, because sleepers do not notice expired slots or a new size.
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

// sleep adds a sleeper, and reports whether it will be woken.
func (k *keeper) sleep(q sleepRequest) bool {
	s, ticket, until := &k.sleepers, q.Step.Ticket, time.Now().Add(min(q.For, longestSlotPoll))
	if s.queued == nil {
		s.queued, s.byTicket = map[string]history.Address{}, map[string]*list.Element{}
	}
	switch {
	case wakeMethodOf(q.Step, k.router) == nil:
		return false
	case k.leases[ticket] != nil:
		s.queued[ticket], k.leases[ticket].seen = q.Step, until
	case s.byTicket[ticket] != nil:
	case s.outside.Len() >= maxOutside:
		return false
	default:
		s.byTicket[ticket] = s.outside.PushBack(q.Step)
	}
	if until = until.Add(longestSlotPoll); until.After(s.until) { // a busy node may resume the step late
		s.until = until
	}
	return true
}

// wakeSleeper wakes a step if it sleeps in the queue. Its ticket is removed if it no longer waits.
func (k *keeper) wakeSleeper(ticket string) {
	step, ok := k.sleepers.queued[ticket]
	if !ok {
		return
	}
	delete(k.sleepers.queued, ticket)
	k.touch(ticket)
	go func() {
		if sendWakeup(step, k.life, k.router, wakeRunning) == wakeDone {
			_ = k.limit.free.Tell(k.life, k.router, k.id, slotRequest{Ticket: ticket}) // otherwise it expires
		}
	}()
}

// invite wakes as many steps as the queue has room for, and schedules the next tick.
func (k *keeper) invite() {
	s := &k.sleepers
	if !s.any() {
		return
	}
	if now := time.Now(); !now.Before(s.nextTick) {
		s.invited, s.nextTick = 0, now.Add(takeFor)
		s.tick = time.AfterFunc(takeFor, func() {
			_ = k.limit.free.Tell(context.Background(), k.router, k.id, slotRequest{}) // otherwise the next poll replaces it
		})
	}
	for ; s.outside.Len() > 0 && len(k.state.Queue)+s.invited < MaxQueue; s.invited++ {
		step, _ := s.outside.Front().Value.(history.Address)
		s.remove(step.Ticket)
		go sendWakeup(step, k.life, k.router, wakeRunning)
	}
}

// stopSleepers wakes the steps in the queue, so that they keep their places on the next owner.
func (k *keeper) stopSleepers() {
	if k.sleepers.tick != nil {
		k.sleepers.tick.Stop()
	}
	for ticket := range k.sleepers.queued {
		k.wakeSleeper(ticket)
	}
}
