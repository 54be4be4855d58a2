package limit

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// ExpireAfter is the time without a call after which a holder or a waiting step is removed.
	ExpireAfter = 30 * time.Second
	// TakeFor is how long the reply to a waiting step is deferred. The step then calls again, which keeps
	// its place.
	TakeFor = 10 * time.Second
)

// storedQueue is the number of waiting steps in each write.
const storedQueue = 32

// limitEntity is the entity of one key. Its methods are called by one goroutine at a time.
type limitEntity struct {
	limit  *Type
	defs   map[string]*sharding.MethodDef
	entity sharding.Behavior
	id     string
	valid  func() bool
	router sharding.Router
	life   context.Context //nolint:containedctx // the life of the node
	// sound is set while stored agrees with the journal.
	sound bool
	// state has the whole queue. draft is the memory for the result of liveSlots.
	stored, state, draft slots
	// leases has an entry for each token and ticket in state. None was seen before oldest.
	leases map[string]*lease
	oldest time.Time
	// version counts the changes of state.
	version  int
	sleepers sleepers
	// waiting has the deferred replies by ticket.
	waiting map[string]func()
}

// lease is the time of the last call of a holder or a waiting step. For a sleeper, it is the time of its next call.
type lease struct {
	seen time.Time
	// since is Request.Since, or 0 if the step was in the stored queue.
	since int64
	// version is the latest value of limitEntity.version at which the state had the ID.
	version int
}

// Start implements sharding.Behavior.
func (k *limitEntity) Start(ctx context.Context, a *sharding.Activation) error {
	k.id, k.valid, k.router, k.leases, k.waiting = a.ID, a.Valid, a.Router, map[string]*lease{}, map[string]func(){}
	ctx = withStartedPriority(ctx)
	if err := k.entity.Start(ctx, a); err != nil {
		return err
	}
	return k.load(ctx)
}

// withStartedPriority returns a context whose writes have the priority of work that has already started.
func withStartedPriority(ctx context.Context) context.Context {
	caller := admission.CallerOf(ctx)
	caller.Started = true
	return context.WithValue(ctx, admission.CallerKey{}, caller)
}

// load reads the stored state.
func (k *limitEntity) load(ctx context.Context) error {
	v, err := k.entity.Handle(ctx, &sharding.Call{Method: k.defs[k.limit.look.Name()], Request: struct{}{}})
	k.sound = err == nil
	if err != nil {
		return err
	}
	stored, _ := v.(slots)
	if !stored.equal(k.stored) {
		k.setState(stored)
	}
	k.stored, k.state.Size = stored, stored.Size
	return nil
}

// setState changes the state in memory, and adjusts the leases to it.
func (k *limitEntity) setState(next slots) {
	if next.equal(k.state) {
		return
	}
	k.state = next.copyTo(k.state)
	k.version++
	for _, ids := range [][]string{k.state.Held, k.state.Queue} {
		for _, id := range ids {
			if l := k.leases[id]; l != nil {
				l.version = k.version
			} else {
				k.leases[id] = &lease{seen: time.Now(), version: k.version}
			}
		}
	}

	for id, l := range k.leases {
		if l.version != k.version {
			delete(k.leases, id)
			k.wake(id)
		}
	}
}

// forwardToEntity forwards a call that may change the state to the stored entity.
func (k *limitEntity) forwardToEntity(ctx context.Context, c *sharding.Call) (any, error) {
	k.sound = false
	reply, err := k.entity.Handle(ctx, c)
	if errors.Is(err, sharding.ErrStop) {
		return nil, err
	}
	if err := k.load(ctx); err != nil {
		return nil, errors.Join(err, sharding.ErrStop)
	}
	return reply, err
}

// store makes next the state. It first writes the holders and up to n waiting steps, if they have changed.
func (k *limitEntity) store(ctx context.Context, next slots, n int) error {
	head := next
	head.Queue = next.Queue[:min(n, len(next.Queue))]
	if !head.equal(k.stored) {
		head, k.sound = head.copyTo(slots{}), false
		_, err := k.entity.Handle(withStartedPriority(ctx), &sharding.Call{Method: k.defs[k.limit.store.Name()], Request: head})
		k.sound = !errors.Is(err, sharding.ErrStop)
		if err != nil {
			return err
		}
		k.stored = head
	}
	k.setState(next)
	return nil
}

// liveSlots returns a copy of the state without the holders and the waiting steps that have been silent for too long.
func (k *limitEntity) liveSlots() slots {
	now := time.Now()
	k.draft = k.state.copyTo(k.draft)
	if now.Sub(k.oldest) < ExpireAfter {
		return k.draft
	}
	k.oldest = now
	return k.draft.without(func(id string) bool {
		seen := k.leases[id].seen
		if seen.Before(k.oldest) { // including an expired lease, because its removal may fail
			k.oldest = seen
		}
		return now.Sub(seen) >= ExpireAfter
	})
}

// touch records a call, and reports whether id is in the state.
func (k *limitEntity) touch(id string) bool {
	l := k.leases[id]
	if l != nil {
		l.seen = time.Now()
	}
	return l != nil
}

// Busy implements sharding.Busy. An eviction would restart the leases and lose the sleepers.
func (k *limitEntity) Busy() bool {
	alive := k.liveSlots()
	return len(alive.Held)+len(alive.Queue) > 0 || k.sleepers.any()
}

func (k *limitEntity) size() int {
	if k.state.Size != nil {
		return *k.state.Size
	}
	return min(k.limit.cfg.Size(k.id), MaxSlots)
}

// Handle implements sharding.Behavior.
func (k *limitEntity) Handle(ctx context.Context, c *sharding.Call) (reply any, err error) {
	q, _ := c.Request.(Request)
	switch c.Method.Name {
	case k.limit.Renew.Name():
		return k.touch(q.Token), nil
	case k.limit.Take.Name():
		reply, err = k.takeSlot(ctx, q)
	case k.limit.Sleep.Name():
		step, _ := c.Request.(SleepRequest)
		reply = k.addSleeper(step)
	case k.limit.Free.Name():
		k.sleepers.remove(q.Ticket)
		reply, err = true, k.store(ctx, k.liveSlots().without(func(id string) bool { return id == q.Ticket || id == q.Token }), storedQueue)
	default:
		reply, err = k.forwardToEntity(ctx, c)
	}

	if k.sound {
		for _, ticket := range k.state.dueTickets(k.size()) {
			k.wake(ticket)
		}
		k.inviteSleepers()
	}
	return reply, err
}

// takeSlot replies true if the step has a slot. Otherwise it replies false when the step should call again.
func (k *limitEntity) takeSlot(ctx context.Context, q Request) (any, error) {
	known := k.touch(q.Ticket)
	k.touch(q.Token)
	alive := k.liveSlots()
	at := len(alive.Queue)
	for !known && q.Returns && at > 0 && k.leases[alive.Queue[at-1]].since > q.Since {
		at--
	}

	next, held, full := alive.take(q, k.size(), at)
	if err := k.store(ctx, next, storedQueue); err != nil {
		return nil, err
	}
	if l := k.leases[q.Ticket]; l != nil && !known {
		l.since = q.Since
	}

	if full == nil {
		k.sleepers.remove(q.Ticket)
		if !known {
			k.sleepers.invited = max(k.sleepers.invited-1, 0)
		}
	}

	if held || full != nil || !q.Queued {
		return held, full
	}
	patience := min(TakeFor, ExpireAfter-time.Since(k.oldest)) // the next call removes what has expired by then
	return nil, sharding.Later(func(answer func(any, error)) {
		timer := time.AfterFunc(patience, func() { answer(false, nil) })
		k.waiting[q.Ticket] = func() { timer.Stop(); answer(false, nil) }
	})
}

// wake sends the deferred reply or a wakeup to a step.
func (k *limitEntity) wake(ticket string) {
	k.wakeSleeper(ticket)
	if reply := k.waiting[ticket]; reply != nil {
		delete(k.waiting, ticket)
		reply()
	}
}

// Stop implements sharding.Behavior. It removes expired holders, whose time would otherwise start again.
func (k *limitEntity) Stop(ctx context.Context) {
	if k.sound && ctx.Err() == nil && k.valid() {
		_ = k.store(ctx, k.liveSlots(), MaxQueue) // otherwise they expire after the next start
	}
	k.stopSleepers()
	k.entity.Stop(ctx)
}

// handledByEntity is the handler of the methods that never reach the stored entity.
func handledByEntity(persistence.Result[slots], Request) ([]slots, error) {
	return nil, errors.New("workflow: this command must be handled by the limit's entity")
}
