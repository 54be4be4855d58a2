package persistence

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// This file calls the function that a type has from [Effect]. Commands that are queued for an entity are
// stored with one write, and then their effects run one after the other. Each gets the entity's state after
// its own events. Apply may have changed that state in place since. So later effects get a copy, to which
// the stored events are applied again.

const (
	// quickEffect is how long an effect may take for commands to be batched. All callers of a batch wait for
	// the earlier effects, so slow effects leave little to gain.
	quickEffect = 2 * time.Millisecond
	// maxCopied is the largest encoded state that is copied, in bytes. For larger ones a copy costs more than
	// a batch saves.
	maxCopied = 64 << 10
)

// effects has the effects of a batch that have not run, one for each call with an append.
type effects struct {
	todo []effect
	// next is the effect of the present call.
	next effect
	// copied: state is a copy of the entity's state after the first effect's events.
	copied bool
	state  any
	// begun: the effect has run.
	begun bool
}

// effect has the arguments of the type's function. Without events it is not called.
type effect struct {
	Result[any]
	events  batch
	encoded []journal.Event
	// commandID is set only for a transaction.
	commandID string
}

func (f effect) isDue() bool { return f.events != nil && f.events.count() > 0 }

// add adds the effect of a call with an append. encoded are its events.
func (f *effects) add(encoded []journal.Event) {
	f.next.encoded = encoded
	f.todo, f.next = append(f.todo, f.next), effect{}
}

// of returns the effects of the calls that were stored.
func (f effects) of(errs []error) *effects {
	stored := f.todo[:0]
	for i, err := range errs {
		if err == nil && i < len(f.todo) {
			stored = append(stored, f.todo[i])
		}
	}
	if f.todo = stored; len(stored) == 0 {
		return nil
	}
	return &f
}

// canDelayEffects reports whether the next command may be in a batch. If so, it makes the copy of the state
// that the command's events must not change.
func (e *entity) canDelayEffects() bool {
	took := time.Duration(e.b.effectTook.Load())
	if e.unbatched || took == 0 || took > quickEffect {
		return false
	}
	if e.openBatch == nil || !e.b.states.Shares() {
		return true
	}
	f := &e.openBatch.effects
	if n := len(f.todo); f.copied || n == 0 || !f.todo[n-1].isDue() {
		return true
	}
	text, copied, err := e.b.states.EncodeAndCopy(e.b.codec.custom, e.state, roundtrip.Snapshot)
	f.state, f.copied = copied, err == nil && len(text) <= maxCopied
	e.unbatched = !f.copied
	return f.copied
}

// Finish implements sharding.Finisher.
func (e *entity) Finish(ctx context.Context) {
	if e.rare == nil || e.rare.effects == nil {
		return
	}
	f := e.rare.effects
	next := f.todo[0]
	if f.todo = f.todo[1:]; len(f.todo) == 0 {
		e.rare.effects = nil
	}
	if f.copied && next.isDue() {
		if f.begun { // the copy already includes the events of the first effect
			f.state = e.b.replayEvents(f.state, next)
		}
		next.State, f.begun = f.state, true
	}
	e.runEffect(e.withEffectKey(ctx, next.commandID), next.Result, next.events)
}

// replayEvents applies the stored events of f to a copy of the state.
func (b *bound) replayEvents(state any, f effect) any {
	for i, stored := range f.encoded {
		event, err := b.events.decode(b.codec, journal.Recorded{Event: stored})
		if err != nil { // not expected: it was decoded before it was stored
			event = f.events.at(i)
		}
		state = b.next(state, event)
	}
	return state
}

// runEffect calls the type's function, if there is one and there are events.
func (e *entity) runEffect(ctx context.Context, r Result[any], events batch) {
	if e.b.effect == nil || events == nil || events.count() == 0 || !e.a.Valid() {
		return
	}
	began := time.Now()
	e.b.effect(ctx, r, events)
	e.b.effectTook.Store(int64(max(1, time.Since(began))))
}
