package persistence

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// This file runs the function that was registered with [Effect]. The effects of a batch run in order after its
// write, and each must see the state after its own events. Because Apply may have modified that state in place
// since, the effects receive a copy, to which their stored events are applied again.

const (
	// quickEffect is how long an effect may take for commands to be batched. All callers of a batch wait for
	// the earlier effects, so slow effects leave little to gain.
	quickEffect = 2 * time.Millisecond
	// maxCopied is the largest encoded state that is copied, in bytes. For larger ones a copy costs more than
	// a batch saves.
	maxCopied = 64 << 10
)

// effects holds the pending effects of a batch, one for each call with an append.
type effects struct {
	queue []effect
	// next is the effect of the current call.
	next effect
	// copied is set if state is a copy of the entity's state after the events of the first effect.
	copied bool
	state  any
	// started is set once an effect has received the copy.
	started bool
	// storedAt is when the write of the batch finished.
	storedAt time.Time
}

// effect holds the arguments of the effect function, which is not called if there are no events.
type effect struct {
	Result[any]
	events  eventList
	encoded []journal.Event
	// commandID is set only for a transaction.
	commandID string
}

func (f effect) isDue() bool { return f.events != nil && f.events.count() > 0 }

// add adds the effect of a call with an append. encoded are its events.
func (f *effects) add(encoded []journal.Event) {
	f.next.encoded = encoded
	f.queue, f.next = append(f.queue, f.next), effect{}
}

// ofStored returns the effects of the calls that were stored.
func (f effects) ofStored(errs []error) *effects {
	stored := f.queue[:0]
	for i, err := range errs {
		if err == nil && i < len(f.queue) {
			stored = append(stored, f.queue[i])
		}
	}
	f.queue = stored
	if len(stored) == 0 {
		return nil
	}

	f.storedAt = time.Now()
	return &f
}

// canDelayEffects reports whether the next command may join a batch. If necessary, it first copies the state
// for the effects that are already queued.
func (e *entity) canDelayEffects() bool {
	took := time.Duration(e.typ.effectTook.Load())
	if e.noBatching || took == 0 || took > quickEffect {
		return false
	}
	if e.openBatch == nil || !e.typ.states.Shares() {
		return true
	}
	f := &e.openBatch.effects
	if n := len(f.queue); f.copied || n == 0 || !f.queue[n-1].isDue() {
		return true
	}
	text, copied, err := e.typ.states.EncodeAndCopy(e.typ.codec.custom, e.state, roundtrip.Snapshot)
	f.state, f.copied = copied, err == nil && len(text) <= maxCopied
	e.noBatching = !f.copied
	return f.copied
}

// Finish implements sharding.Finisher.
func (e *entity) Finish(ctx context.Context) {
	if e.rare == nil || e.rare.effects == nil {
		return
	}
	f := e.rare.effects
	next := f.queue[0]
	f.queue = f.queue[1:]
	if len(f.queue) == 0 {
		e.rare.effects = nil
	}

	if f.copied && next.isDue() {
		if f.started { // the copy already includes the events of the first effect
			f.state = e.typ.replayEvents(f.state, next)
		}
		next.State, f.started = f.state, true
	}

	// The effect still runs, because it may not need its context. A deadline that passed during the write is not due to the batch.
	if next.isDue() && ctx.Err() != nil && e.activation.Valid() {
		if deadline, ok := ctx.Deadline(); !ok || deadline.After(f.storedAt) {
			e.reportMissedEffect(ctx, next.Seq, "its context was done before its turn in a batch")
		}
	}
	e.runEffect(e.withEffectKey(ctx, next.commandID), next.Result, next.events)
}

// replayEvents applies the stored events of f to a copy of the state.
func (ht *hostedType) replayEvents(state any, f effect) any {
	for i, stored := range f.encoded {
		event, err := ht.events.decode(ht.codec, journal.Recorded{Event: stored})
		if err != nil { // not expected: it was decoded before it was stored
			event = f.events.at(i)
		}
		state = ht.applyEvent(state, event)
	}
	return state
}

// runEffect calls the type's function, if there is one and there are events.
func (e *entity) runEffect(ctx context.Context, r Result[any], events eventList) {
	if e.typ.effect == nil || events == nil || events.count() == 0 {
		return
	}
	if !e.activation.Valid() {
		e.reportMissedEffect(ctx, r.Seq, "it was skipped, because the node has lost its session or the shard")
		return
	}

	began := time.Now()
	e.typ.effect(ctx, r, events)
	e.typ.effectTook.Store(int64(max(1, time.Since(began))))
}

// reportMissedEffect counts and logs the effect of the stored command whose last event is seq.
func (e *entity) reportMissedEffect(ctx context.Context, seq uint64, reason string) {
	e.typ.missedEffects.Add(e.typ.name, 1)
	e.typ.invocationLog.WarnContext(ctx, "the effect of a stored command did not start in time",
		slog.String("entity_id", e.activation.ID), slog.Uint64("seq", seq), slog.String("reason", reason))
}
