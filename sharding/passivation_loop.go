package sharding

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding/passivation"
)

const (
	// maxTick is the longest tick, unless an idle time would then have more than
	// passivation.MaxIdle ticks.
	maxTick = 15 * time.Second
	// idleTicks is how many ticks an idle time is divided into.
	idleTicks = 8
	// maxLeaving bounds the entities of a region that are being passivated at a time, so that
	// calls of others do not wait behind them.
	maxLeaving = 64
	// maxBusy is the number of busy entities after which the keeper pauses for busyRetry, or until
	// its bell rings.
	maxBusy   = 16
	busyRetry = 100 * time.Millisecond
	// usesBatch is the number of uses that a slot reports to the keeper at a time.
	usesBatch = 32
	// entityBytes is the per-entity overhead counted toward [Passivation].MaxBytes, in
	// addition to the ID and Size. It approximates an idle durable entity that remembers
	// one command.
	entityBytes = 500
)

// keeper passivates the entities of one region. The policy chooses them. The keeper checks each
// again under its slot's lock, so that no entity with queued calls leaves.
type keeper struct {
	region *region
	rules  passivation.Rules
	tick   time.Duration
	// clock is the current tick, which is cheaper to read than the time.
	clock atomic.Uint32
	// leaving counts the entities that are being passivated.
	leaving atomic.Int32
	bell    wait.Bell
	seed    maphash.Seed
	// warnedOfTimer is set once a canceled timer has been logged.
	warnedOfTimer atomic.Bool
	// bytes is the estimated size of the entities in memory.
	bytes atomic.Int64
	// shedBytes is the size of the entities that memory pressure has evicted in the current round.
	shedBytes atomic.Int64

	// mu is locked after a slot's lock, never before one.
	mu     sync.Mutex
	policy *passivation.Policy[*entity]
	// postponed has the entities that could not be passivated. They return to the policy at the next tick.
	postponed []*entity
	// toShed is the number of entities that remain to be evicted because of memory pressure.
	toShed int
	// recent is nil until memory pressure has evicted an entity.
	recent *recentEvictions
}

func newKeeper(r *region) *keeper {
	p, idle := r.def.Passivation, r.def.PassivateAfter
	k := &keeper{
		region: r, tick: maxTick, bell: wait.NewBell(), seed: maphash.MakeSeed(),
		rules: passivation.Rules{MaxItems: p.MaxEntities, MaxBytes: p.MaxBytes, Order: p.Order},
	}
	if k.rules.Bounded() {
		k.tick = time.Second
	}
	if idle > 0 {
		k.tick = min(k.tick, max(idle/idleTicks, time.Millisecond))
		k.tick = max(k.tick, idle/time.Duration(passivation.MaxIdle)+1)
		k.rules.Idle = passivation.Tick((idle + k.tick - 1) / k.tick)
	}
	k.policy = passivation.New[*entity](k.rules)
	return k
}

// Links, LastUsed and Hash make an entity an item of a policy.
func (e *entity) Links() *passivation.Links[*entity] { return &e.links }

// LastUsed implements passivation.Item.
func (e *entity) LastUsed() passivation.Tick { return passivation.Tick(e.used.Load()) }

// Hash implements passivation.Item.
func (e *entity) Hash() uint64 { return maphash.String(e.host.slot.region.keeper.seed, e.id) }

func (k *keeper) now() passivation.Tick { return passivation.Tick(k.clock.Load()) }

// add tells the policy of a new entity. The slot's lock is held for add, remove and touch.
func (k *keeper) add(e *entity) {
	e.used.Store(k.clock.Load())
	k.mu.Lock()
	size := uint32(entityBytes + len(e.id))
	e.size.Store(size)
	k.bytes.Add(int64(size))
	k.policy.Add(e, size, k.now())
	if k.recent != nil {
		k.region.stats.reloaded.Add(k.recent.reloads(e.Hash(), time.Since(k.region.set.began)))
	}
	over := k.policy.Over() != passivation.Rest
	k.mu.Unlock()
	if over {
		k.bell.Ring()
	}
}

func (k *keeper) remove(e *entity) {
	k.mu.Lock()
	k.policy.Remove(e)
	k.bytes.Add(-int64(e.size.Swap(0)))
	k.mu.Unlock()
}

func (k *keeper) touch(e *entity) {
	k.mu.Lock()
	k.policy.Keep(e, k.now())
	k.mu.Unlock()
}

// postpone keeps an entity that must stay out of the policy, which could otherwise choose it again
// immediately. why is the reason for which it was chosen.
func (k *keeper) postpone(e *entity, why passivation.Verdict) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.postponed = append(k.postponed, e)
	if why == passivation.Pressure { // another entity takes its place
		k.toShed++
		k.bell.Ring()
	}
}

// recallPostponed returns the postponed entities to the policy.
func (k *keeper) recallPostponed() {
	k.mu.Lock()
	postponed := k.postponed
	k.postponed = nil
	k.mu.Unlock()
	for _, e := range postponed {
		s := e.host.slot
		s.mu.Lock()
		if e.host.entities[e.id] == e && !e.passivating {
			k.touch(e)
		}
		s.unlock()
	}
}

// used records a call of an entity in memory for the policy. Uses are reported in batches. A batch is
// dropped if the keeper's lock is taken.
func (s *slot) used(e *entity) {
	if s.uses == nil {
		s.uses = make([]*entity, 0, usesBatch)
	}
	if s.uses = append(s.uses, e); len(s.uses) == cap(s.uses) && s.region.keeper.mu.TryLock() {
		s.reportUses()
		s.region.keeper.mu.Unlock()
	}
	if len(s.uses) == cap(s.uses) {
		s.forgetUses()
	}
}

// reportUses reports the uses to the policy. The locks of the keeper and the slot are held.
func (s *slot) reportUses() {
	for _, e := range s.uses {
		s.region.keeper.policy.Used(e)
	}
	s.forgetUses()
}

func (s *slot) forgetUses() {
	clear(s.uses)
	s.uses = s.uses[:0]
}

// run passivates entities until ctx is done.
func (k *keeper) run(ctx context.Context) {
	tick := time.NewTicker(k.tick)
	defer tick.Stop()
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		var again <-chan time.Time
		if k.sweep() {
			retry.Reset(busyRetry)
			again = retry.C
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			k.recallPostponed()
			k.clock.Store(uint32(time.Since(k.region.set.began) / k.tick))
			for s := range k.region.allocated() {
				s.tick()
			}
		case <-k.bell:
		case <-again:
		}
	}
}

// tick reports uses and expires received states, once for each tick of the keeper.
func (s *slot) tick() {
	s.mu.Lock()
	defer s.unlock()
	if len(s.uses) > 0 {
		s.region.keeper.mu.Lock()
		s.reportUses()
		s.region.keeper.mu.Unlock()
	}
	if h := s.host; h != nil && h.state == hostTakes {
		h.expireReceived()
	}
}

// sweep passivates the entities that the policy chooses. It stops at maxLeaving; the bell rings when
// half of them have left. It returns true if too many are busy.
func (k *keeper) sweep() (busy bool) {
	tries := 0
	for k.leaving.Load() < maxLeaving {
		e, why := k.next()
		switch why {
		case passivation.Rest:
			return false
		case passivation.Again:
			continue
		case passivation.Idle, passivation.TooMany, passivation.TooLarge, passivation.Pressure:
		}
		if e.dismiss(why) || why == passivation.Pressure { // toShed limits those attempts
			continue
		}
		if tries++; tries == maxBusy {
			return true
		}
	}
	return false
}

// dismiss tells an entity to leave memory. It returns false if the entity is busy.
func (e *entity) dismiss(why passivation.Verdict) bool {
	h := e.host
	s := h.slot
	s.mu.Lock()
	defer s.unlock()
	k := s.region.keeper
	if h.entities[e.id] != e || h.state != hostTakes && h.state != hostBarriers {
		return true // it has left, or is about to
	}
	if why != passivation.Idle && slices.Contains(s.uses, e) {
		// The policy has not heard of its latest use.
		k.mu.Lock()
		k.policy.Keep(e, k.now()) // first, so that its uses are in order with others'
		s.reportUses()
		k.mu.Unlock()
		return true
	}
	if e.queued.Load() > 0 || e.passivating {
		k.touch(e)
		return false
	}
	if e.tellControl(controlPassivate) != nil {
		e.forget() // its actor has ended
		return true
	}
	e.passivating, e.why = true, why
	k.leaving.Add(1)
	return true
}

// endPassivating records that the message to passivate was handled. The slot's lock is held.
func (e *entity) endPassivating() {
	if !e.passivating {
		return
	}
	e.passivating = false
	k := e.host.slot.region.keeper
	if k.leaving.Add(-1) == maxLeaving/2 {
		k.bell.Ring()
	}
}
