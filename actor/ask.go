package actor

import (
	"context"
	"fmt"
	"sync/atomic"
)

// signal wakes one caller of Ask. It is empty while it is in the pool.
type signal chan struct{}

// States of a pending ask. The goroutine that changes the state from askWaiting decides
// the outcome.
const (
	askWaiting uint32 = iota
	askAnswered
	askAbandoned
)

// pending is an ask that is waiting for its reply. It is never reused, so a late or
// duplicate reply sees the changed state and is ignored.
type pending struct {
	state atomic.Uint32
	// begun is set once the actor has started handling the message.
	begun atomic.Bool
	// prev and next link the asks of one actor, under its lock.
	prev, next *pending
	signal     signal
	err        error
}

// fail completes the ask with err, unless it is already complete.
func (p *pending) fail(err error) {
	if p.state.CompareAndSwap(askWaiting, askAnswered) {
		p.err = err
		p.signal <- struct{}{}
	}
}

type ask[R any] struct {
	pending
	val R
}

func (a *ask[R]) reply(r R, err error) {
	if a.state.CompareAndSwap(askWaiting, askAnswered) {
		a.val, a.err = r, err
		a.signal <- struct{}{} // has room: there is one answer
	}
}

// Ask sends a message to an actor and waits for the reply, or until ctx is done.
//
// To create the message, Ask calls build with a reply function. build must put that
// function into the message, so that the actor can call it. Any goroutine may call reply
// at any time. Only the first reply counts, and a reply is ignored if Ask has already
// returned.
//
// Ask returns one of the following errors:
//
//   - an error from Tell, if the message was not accepted
//   - ErrStopped, if the actor stopped before handling the message
//   - ErrNoReply, if the actor failed, restarted or stopped after it started handling
//     the message
//   - the cause of ctx, in which case the message may or may not have been handled
//   - the error that the actor replied with
func Ask[M, R any](ctx context.Context, ref Ref[M], build func(reply func(R, error)) M) (R, error) {
	var none R
	if ref.c == nil {
		return none, ErrStopped
	}
	if ctx.Err() != nil {
		return none, fmt.Errorf("actor: ask not sent to %s: %w", ref.Name(), context.Cause(ctx))
	}

	s := ref.c.system
	wake, ok := s.signals.Get().(signal)
	if !ok {
		wake = make(signal, 1)
	}

	a := &ask[R]{pending: pending{signal: wake}}
	m := build(a.reply)
	if err := ref.c.put(m, &a.pending); err != nil {
		// The reply function may already have been called. The signal must be empty before it returns to the pool.
		if !a.state.CompareAndSwap(askWaiting, askAbandoned) {
			<-wake
		}
		s.signals.Put(wake)
		return none, err
	}

	select {
	case <-wake:
	case <-ctx.Done():
		if a.state.CompareAndSwap(askWaiting, askAbandoned) {
			ref.c.unlinkAsk(&a.pending)
			s.signals.Put(wake)
			return none, fmt.Errorf("actor: no reply from %s: %w", ref.Name(), context.Cause(ctx))
		}
		<-wake // an answer is on its way
	}

	ref.c.unlinkAsk(&a.pending)
	s.signals.Put(wake)
	return a.val, a.err
}
