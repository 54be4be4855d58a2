package actor

import (
	proto "github.com/asynkron/protoactor-go/actor"
)

// advanceLifecycle performs the next step of starting, restarting or ending. It marks each
// step before it calls a hook. If the hook panics, run recovers, and the next call
// continues with the step after it. idle means that the actor has nothing to do now.
func (c *cell[M]) advanceLifecycle() (idle bool) {
	f := c.flags.Load()
	if f&(flagStopping|flagRestarting) == 0 {
		c.start()
		return false
	}
	if !c.advanceChildrenStop(f) {
		return true
	}

	f = c.flags.Load()
	if f&flagSkipStopped == 0 {
		c.updateFlags(flagSkipStopped, 0)
		if b, ok := c.behavior.(Stopper[M]); ok {
			b.Stopped(c.context())
		}
		return false
	}

	if f&flagStopping != 0 {
		return c.advanceStop()
	}
	c.restart()
	return false
}

func (c *cell[M]) updateFlags(set, unset uint32) {
	c.mu.Lock()
	c.flags.Store(c.flags.Load()&^unset | set)
	c.mu.Unlock()
}

// start calls Started. Stopped is called later only if Started returned without error.
func (c *cell[M]) start() {
	c.updateFlags(0, flagUnstarted)
	b, ok := c.behavior.(Starter[M])
	if ok {
		if err := b.Started(c.context()); err != nil {
			c.onFailure(err)
			return
		}
	}
	c.updateFlags(0, flagSkipStopped)
}

// restart replaces the behavior. Asks that the old behavior had started handling fail,
// because its state is lost.
func (c *cell[M]) restart() {
	c.failAsks(true)
	b, err := callNew(c.newBehavior)
	if err != nil {
		c.updateFlags(0, flagRestarting)
		c.onFailure(err)
		return
	}
	c.mu.Lock()
	c.behavior = b
	c.mu.Unlock()
	c.updateFlags(initialFlags(b), flagRestarting|flagSkipStopped|flagChildrenStopping)
}

// advanceChildrenStop asks the children to stop and reports whether all have ended. If not,
// it marks the actor idle, and the last child wakes it.
func (c *cell[M]) advanceChildrenStop(f uint32) bool {
	if f&flagChildrenStopping == 0 {
		c.updateFlags(flagChildrenStopping, 0)
		c.system.stopChildren(&c.node)
	}
	if c.system.isChildless(&c.node) {
		return true
	}

	c.updateFlags(0, flagScheduled)
	// If the last child ended before the flag was cleared, it did not wake this actor,
	// so check again.
	if !c.system.isChildless(&c.node) {
		return false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flags.Load()&flagScheduled != 0 {
		return false // another goroutine runs it now
	}
	c.setFlags(flagScheduled)
	return true
}

// advanceStop performs the next step of stopping: it reports one queued message, reports the stop, or removes the actor
// from the tree. It returns true after the last step.
func (c *cell[M]) advanceStop() bool {
	c.mu.Lock()
	e, ok := c.takeOldest()
	c.mu.Unlock()
	if ok {
		c.reportDeadLetter(e)
		return false
	}

	c.failAsks(false)

	// Protoactor unregisters the actor here, so that its name is free when Done is
	// closed.
	if c.invoker != nil {
		c.invoker.InvokeSystemMessage(c.system.stop)
	}

	reason := c.stopReason()
	if c.flags.Load()&flagReported == 0 {
		c.updateFlags(flagReported, 0)
		if fn := c.system.events.Stopped; fn != nil {
			c.system.callHook(func() { fn(c.name(), reason) })
		}
		if c.stopped != nil {
			c.stopped(reason)
		}
		return false
	}

	// A Ref keeps the cell alive, so drop the references to the behavior and the callbacks.
	c.mu.Lock()
	c.setFlags(flagEnded)
	c.behavior = nil
	c.queue.Store(nil)
	if !c.shared {
		c.newBehavior, c.stopped, c.undelivered = nil, nil, nil
	}
	if c.rare != nil && c.rare.done != nil {
		close(c.rare.done)
	}
	c.mu.Unlock()

	c.system.unlink(&c.node)
	return true
}

func (c *cell[M]) stopReason() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rare == nil {
		return nil
	}
	return c.rare.reason
}

// reportDeadLetter counts and reports a message that will not be handled. failAsks informs its
// caller.
func (c *cell[M]) reportDeadLetter(e entry[M]) {
	c.system.deadLetters.Add(1)
	if fn := c.system.events.DeadLetter; fn != nil {
		c.system.callHook(func() { fn(c.name(), e.m) })
	}
	if c.undelivered != nil {
		c.undelivered(e.m)
	}
}

// failAsks fails either the asks that are being handled or all asks.
func (c *cell[M]) failAsks(begunOnly bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rare == nil {
		return
	}
	for p := c.rare.asks; p != nil; p = p.next {
		switch {
		case p.begun.Load():
			p.fail(ErrNoReply)
		case !begunOnly:
			p.fail(ErrStopped)
		}
	}
}

// The following methods implement protoactor's mailbox.

// RegisterHandlers is called by protoactor, once. The dispatcher is not used, because
// put starts the goroutine.
func (c *cell[M]) RegisterHandlers(invoker proto.MessageInvoker, _ proto.Dispatcher) {
	c.invoker = invoker
}

// Start is called by protoactor when the actor is registered.
func (c *cell[M]) Start() {
	if fn := c.system.events.Spawned; fn != nil {
		c.system.callHook(func() { fn(c.name()) })
	}
	c.mu.Lock()
	busy := c.flags.Load()&(flagsLifecycle|flagDraining) != 0 || c.queued.Load() > 0
	if !busy {
		c.clearFlags(flagScheduled)
	}
	c.mu.Unlock()
	if busy {
		c.system.pool.schedule(c)
	}
}

// PostUserMessage accepts messages that are sent through protoactor.
func (c *cell[M]) PostUserMessage(m any) {
	if v, ok := m.(M); ok && c.put(v, nil) == nil {
		return
	}
	c.system.deadLetters.Add(1)
	if fn := c.system.events.DeadLetter; fn != nil {
		c.system.callHook(func() { fn(c.name(), m) })
	}
}

// PostSystemMessage accepts protoactor's lifecycle messages. It obeys Stop, and ignores
// Started because the cell starts itself.
func (c *cell[M]) PostSystemMessage(m any) {
	if _, ok := m.(*proto.Stop); ok {
		c.stop()
	}
}

// UserMessageCount returns the number of queued messages.
func (c *cell[M]) UserMessageCount() int { return int(c.queued.Load()) }
