package workflow

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Each key of a Limit is an entity that stores the holders of its slots and the queue of waiting steps.
//
//	step ──take──> queue ──> slot <──renew, free── attempt
//	  ▲              │
//	  └── the deferred reply arrives when it is the step's turn
//
// Renewals are not stored. The entity removes a holder or a waiting step after slotFor without a call from
// it, and counts that time from its own start. An attempt is canceled slotLease after it sent the last call
// that succeeded. That timer starts earlier and is shorter, so the limit does not depend on clocks that agree.

const (
	slotFor = 30 * time.Second
	// slotLease leaves a canceled attempt time to return.
	slotLease  = slotFor - abandonAfter
	renewEvery = 3 * time.Second
	// takeFor is how long the reply to a waiting step is deferred. The step then calls again, which keeps
	// its place.
	takeFor = 10 * time.Second
)

// slots is the stored state of a key. Its methods do not modify its slices.
type slots struct {
	// Held has the tokens of the attempts that hold a slot.
	Held []string `json:"held,omitempty"`
	// Queue has the tickets of the waiting steps, in the order of their arrival.
	Queue []string `json:"queue,omitempty"`
	// Size is set by SetSize.
	Size *int `json:"size,omitempty"`
}

// slotRequest identifies a step and its next attempt. The ticket stays the same when the workflow moves.
type slotRequest struct {
	Ticket string `json:"ticket,omitempty"`
	Token  string `json:"token,omitempty"`
	// Queued is set once the step knows that it must wait. Only then is the reply deferred.
	Queued bool `json:"queued,omitempty"`
}

// without returns s without the holders and the waiting steps for which gone returns true.
func (s slots) without(gone func(id string) bool) slots {
	filter := func(ids []string) []string {
		if !slices.ContainsFunc(ids, gone) {
			return ids
		}
		if ids = slices.DeleteFunc(slices.Clone(ids), gone); len(ids) == 0 {
			return nil
		}
		return ids
	}
	s.Held, s.Queue = filter(s.Held), filter(s.Queue)
	return s
}

// due returns the tickets for which a slot is free.
func (s slots) due(size int) []string {
	return s.Queue[:min(max(size-len(s.Held), 0), len(s.Queue))]
}

// take returns the state after a step has asked for a slot, and whether it holds one.
func (s slots) take(q slotRequest, size int) (next slots, held bool, err error) {
	if slices.Contains(s.Held, q.Token) { // the first reply was lost
		return s, true, nil
	}
	next = s
	if !slices.Contains(s.Queue, q.Ticket) {
		next.Queue = append(slices.Clip(s.Queue), q.Ticket)
	}
	if slices.Contains(next.due(size), q.Ticket) {
		next = next.without(func(id string) bool { return id == q.Ticket })
		next.Held = append(slices.Clip(s.Held), q.Token)
		return next, true, nil
	}
	if len(next.Queue) > MaxQueue {
		return s, false, ErrQueueFull
	}
	return next, false, nil
}

// keeper is the entity of one key. Its methods are called by one goroutine at a time.
type keeper struct {
	limit  *Limit
	defs   map[string]*sharding.MethodDef
	entity sharding.Behavior
	id     string
	valid  func() bool
	// sound is set while state agrees with the journal.
	sound bool
	state slots
	// seen has the time of the last call for each token and ticket in state.
	seen map[string]time.Time
	// waiting has the deferred replies by ticket.
	waiting map[string]func()
}

// Start implements sharding.Behavior.
func (k *keeper) Start(ctx context.Context, a *sharding.Activation) error {
	k.id, k.valid, k.seen, k.waiting = a.ID, a.Valid, map[string]time.Time{}, map[string]func(){}
	ctx = accepted(ctx)
	if err := k.entity.Start(ctx, a); err != nil {
		return err
	}
	return k.load(ctx)
}

// accepted returns a context whose writes have the priority of work that has already started.
func accepted(ctx context.Context) context.Context {
	caller := admission.CallerOf(ctx)
	caller.Started = true
	return context.WithValue(ctx, admission.CallerKey{}, caller)
}

// load reads the state, and adjusts the other fields to it.
func (k *keeper) load(ctx context.Context) error {
	v, err := k.entity.Handle(ctx, &sharding.Call{Method: k.defs[k.limit.look.Name()], Request: struct{}{}})
	if k.sound = err == nil; err != nil {
		return err
	}
	k.state, _ = v.(slots)
	seen, now := make(map[string]time.Time, len(k.seen)+1), time.Now()
	for _, id := range slices.Concat(k.state.Held, k.state.Queue) {
		if seen[id] = k.seen[id]; seen[id].IsZero() {
			seen[id] = now
		}
	}
	k.seen = seen
	for ticket := range k.waiting {
		if seen[ticket].IsZero() {
			k.wake(ticket)
		}
	}
	return nil
}

// pass has the entity handle a call that may change the state.
func (k *keeper) pass(ctx context.Context, c *sharding.Call) (any, error) {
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

// store writes next if it differs from the state.
func (k *keeper) store(ctx context.Context, next slots) error {
	if slices.Equal(next.Held, k.state.Held) && slices.Equal(next.Queue, k.state.Queue) {
		return nil
	}
	_, err := k.pass(accepted(ctx), &sharding.Call{Method: k.defs[k.limit.store.Name()], Request: next})
	return err
}

// alive returns the state without the holders and the waiting steps that have been silent for too long.
func (k *keeper) alive() slots {
	oldest := time.Now().Add(-slotFor)
	return k.state.without(func(id string) bool { return !k.seen[id].After(oldest) })
}

// touch records a call, and reports whether id is in the state.
func (k *keeper) touch(id string) bool {
	_, ok := k.seen[id]
	if ok {
		k.seen[id] = time.Now()
	}
	return ok
}

func (k *keeper) size() int {
	if k.state.Size != nil {
		return *k.state.Size
	}
	return min(k.limit.size(k.id), MaxSlots)
}

// Handle implements sharding.Behavior.
func (k *keeper) Handle(ctx context.Context, c *sharding.Call) (reply any, err error) {
	q, _ := c.Request.(slotRequest)
	switch c.Method.Name {
	case k.limit.renew.Name():
		return k.touch(q.Token), nil
	case k.limit.take.Name():
		reply, err = k.take(ctx, q)
	case k.limit.free.Name():
		reply, err = true, k.store(ctx, k.alive().without(func(id string) bool { return id == q.Ticket || id == q.Token }))
	default:
		reply, err = k.pass(ctx, c)
	}
	if k.sound {
		for _, ticket := range k.state.due(k.size()) {
			k.wake(ticket)
		}
	}
	return reply, err
}

// take replies true if the step has a slot. Otherwise it replies false when the step should call again.
func (k *keeper) take(ctx context.Context, q slotRequest) (any, error) {
	k.touch(q.Ticket)
	k.touch(q.Token)
	next, held, full := k.alive().take(q, k.size())
	if err := k.store(ctx, next); err != nil {
		return nil, err
	}
	if held || full != nil || !q.Queued {
		return held, full
	}
	patience, now := takeFor, time.Now()
	for _, seen := range k.seen { // the next call removes what has expired by then
		patience = min(patience, slotFor-now.Sub(seen))
	}
	return nil, sharding.Later(func(answer func(any, error)) {
		timer := time.AfterFunc(patience, func() { answer(false, nil) })
		k.waiting[q.Ticket] = func() { timer.Stop(); answer(false, nil) }
	})
}

// wake sends the deferred reply to a step.
func (k *keeper) wake(ticket string) {
	if reply := k.waiting[ticket]; reply != nil {
		delete(k.waiting, ticket)
		reply()
	}
}

// Stop implements sharding.Behavior. It removes expired holders, whose time would otherwise start again.
func (k *keeper) Stop(ctx context.Context) {
	if k.sound && ctx.Err() == nil && k.valid() {
		_ = k.store(ctx, k.alive()) // otherwise they expire after the next start
	}
	k.entity.Stop(ctx)
}

// handledByKeeper is the handler of the methods that never reach the stored entity.
func handledByKeeper(persistence.Result[slots], slotRequest) ([]slots, error) {
	return nil, errors.New("workflow: this command must be handled by the keeper")
}
