package actor

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
)

// Ref is a reference to an actor. It is one word in size, comparable and safe for
// concurrent use. The zero Ref behaves like a stopped actor.
//
// A Ref to a stopped actor keeps a small amount of memory alive, but does not prevent the
// actor's behavior from being garbage collected.
type Ref[M any] struct{ c *cell[M] }

// Tell queues m for the actor and never blocks. Messages from one sender are handled in
// order. If Tell returns nil, the message will either be handled or be counted in
// [System.DeadLetters].
//
// Tell returns ErrMailboxFull if the queue is full, and ErrStopped if the actor no longer
// accepts messages. It returns ErrNilMessage if m is a nil interface, pointer, map, func
// or channel.
func (r Ref[M]) Tell(m M) error {
	if r.c == nil {
		return ErrStopped
	}
	return r.c.put(m, nil)
}

// Offer queues m like Tell, but does not wake the actor if the actor is idle. The caller
// can then run the actor on the caller's own goroutine.
//
// If idle is true, the caller must call either [Ref.RunHere] or [Ref.Wake]. The actor
// handles no messages until then.
func (r Ref[M]) Offer(m M) (idle bool, err error) {
	if r.c == nil {
		return false, ErrStopped
	}
	return r.c.offer(m, nil)
}

// RunHere handles one message on the calling goroutine. Call it only after [Ref.Offer]
// has reported that the actor is idle. Any further messages are handled on the system's
// goroutines. [System.Busy] does not list the actor while RunHere is running.
func (r Ref[M]) RunHere() { r.c.processOne() }

// Wake schedules the actor on the system's goroutines. Call it instead of RunHere after Offer has
// returned true.
func (r Ref[M]) Wake() { r.c.system.pool.schedule(r.c) }

// Stop stops the actor after its current message, stopping its children first. Queued
// messages become dead letters. Stop does not block; see Wait.
func (r Ref[M]) Stop() {
	if r.c != nil {
		r.c.stop()
	}
}

// Recall removes the queued messages and returns them in order. Use it to send the
// messages elsewhere if the behavior is stuck.
//
// Recall leaves messages sent by Ask in the queue. Recall may also miss a few messages
// that the actor has not handled yet, because the actor takes messages from the queue in
// batches.
func (r Ref[M]) Recall() []M {
	if r.c == nil {
		return nil
	}
	return r.c.recall()
}

// Drain rejects new messages, lets the actor handle the queued ones, and waits for it
// to stop. If ctx is done first, Drain returns and the actor keeps draining; call Stop
// to interrupt it. An actor must not drain itself, because that would deadlock.
func (r Ref[M]) Drain(ctx context.Context) error {
	if r.c != nil {
		r.c.setFlagsAndWake(flagDraining)
	}
	return r.Wait(ctx)
}

// Done returns a channel that is closed when the actor has stopped. The channel is
// created on the first call.
func (r Ref[M]) Done() <-chan struct{} {
	if r.c == nil {
		return closedChan()
	}
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	if x := r.c.rare; x != nil && x.done != nil {
		return x.done
	}
	if r.c.flags.Load()&flagEnded != 0 {
		return closedChan()
	}
	x := r.c.ensureRare()
	x.done = make(chan struct{})
	return x.done
}

// Wait blocks until the actor has stopped. If ctx is done first, it returns an error
// that wraps the cause.
func (r Ref[M]) Wait(ctx context.Context) error {
	select {
	case <-r.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("actor: %s has not ended: %w", r.Name(), context.Cause(ctx))
	}
}

// Err returns the reason why the actor stopped. It is nil while the actor is running
// and after a requested stop.
func (r Ref[M]) Err() error {
	if r.c == nil || r.c.flags.Load()&flagEnded == 0 {
		return nil
	}
	return r.c.stopReason()
}

// Queued returns the number of queued messages.
func (r Ref[M]) Queued() int {
	if r.c == nil {
		return 0
	}
	return r.c.UserMessageCount()
}

// Name returns the name of the actor, for logs.
func (r Ref[M]) Name() string {
	if r.c == nil {
		return ""
	}
	return r.c.name()
}

// String returns the name.
func (r Ref[M]) String() string { return r.Name() }

func closedChan() chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}

// Context lets a behavior access its own actor. The behavior must not keep the Context
// after it has handled the current message.
type Context[M any] struct {
	_    [0]sync.Mutex // must not be copied
	cell *cell[M]
}

// Self returns the actor's own Ref, which may be kept and passed on.
func (x *Context[M]) Self() Ref[M] { return Ref[M]{x.cell} }

// System of the actor.
func (x *Context[M]) System() *System { return x.cell.system }

// Logger of the system.
func (x *Context[M]) Logger() *slog.Logger { return x.cell.system.logger }

// Name of the actor.
func (x *Context[M]) Name() string { return x.cell.name() }

// Next dequeues the next message, so that a behavior can process messages in batches.
// ok is false if the queue is empty, if the next message was sent by Ask, or if the
// actor must do something else first, such as stop.
func (x *Context[M]) Next() (m M, ok bool) { return x.cell.takeNext() }

// Stop stops the actor after the current message.
func (x *Context[M]) Stop() { x.cell.stop() }
