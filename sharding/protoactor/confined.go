package protoactor

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// stopTimeout is the timeout of Proto.Actor's StopFuture and PoisonFuture.
const stopTimeout = 10 * time.Second

// confinedContext is the context of an actor that belongs to a tenant. Proto.Actor's methods that stop an actor
// bypass the sender middleware, and with it the tenant check, so confinedContext replaces them.
type confinedContext struct {
	actor.Context

	tree *tree
}

// confine is the context decorator that adds a confinedContext.
func (t *tree) confine(next actor.ContextDecoratorFunc) actor.ContextDecoratorFunc {
	return func(ctx actor.Context) actor.Context { return next(confinedContext{ctx, t}) }
}

// stopEntity stops another entity's actor. It returns false if pid is not the PID of another entity.
func (c confinedContext) stopEntity(pid *actor.PID) bool {
	return pid != c.tree.pid && c.tree.sendToEntity(pid, &actor.PoisonPill{})
}

// watch returns a future that watches the entity pid. It has the same result as in an actor without a tenant.
func (c confinedContext) watch(pid *actor.PID) *actor.Future {
	future := actor.NewFuture(c.ActorSystem(), stopTimeout)
	process, _ := c.ActorSystem().ProcessRegistry.Get(pid)
	process.SendSystemMessage(pid, &actor.Watch{Watcher: future.PID()})
	return future
}

// Stop implements actor.Context.
func (c confinedContext) Stop(pid *actor.PID) {
	if !c.stopEntity(pid) {
		c.Context.Stop(pid)
	}
}

// Poison implements actor.Context.
func (c confinedContext) Poison(pid *actor.PID) {
	if !c.stopEntity(pid) {
		c.Context.Poison(pid)
	}
}

// StopFuture implements actor.Context.
func (c confinedContext) StopFuture(pid *actor.PID) *actor.Future {
	if c.stopEntity(pid) {
		return c.watch(pid)
	}
	return c.Context.StopFuture(pid)
}

// PoisonFuture implements actor.Context.
func (c confinedContext) PoisonFuture(pid *actor.PID) *actor.Future {
	if c.stopEntity(pid) {
		return c.watch(pid)
	}
	return c.Context.PoisonFuture(pid)
}
