package protoactor

import (
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/sharding"
)

// field returns a pointer to an unexported field of props, or nil if there is none of that name and type.
// Props has no getters, and the only alternative would be to ignore the user's options. checkProps
// verifies that the fields exist.
func field[T any](props *actor.Props, name string) *T {
	f := reflect.ValueOf(props).Elem().FieldByName(name)
	if !f.IsValid() {
		return nil
	}
	p, _ := reflect.TypeAssert[*T](reflect.NewAt(f.Type(), f.Addr().UnsafePointer()))
	return p
}

func mailboxOf(p *actor.Props) *actor.MailboxProducer {
	return field[actor.MailboxProducer](p, "mailboxProducer")
}

func spawnerOf(p *actor.Props) *actor.SpawnFunc { return field[actor.SpawnFunc](p, "spawner") }

func onInitOf(p *actor.Props) *[]func(actor.Context) {
	return field[[]func(actor.Context)](p, "onInit")
}

func senderMiddlewareOf(p *actor.Props) *[]actor.SenderMiddleware {
	return field[[]actor.SenderMiddleware](p, "senderMiddleware")
}

func decoratorsOf(p *actor.Props) *[]actor.ContextDecorator {
	return field[[]actor.ContextDecorator](p, "contextDecorator")
}

func checkProps(props *actor.Props) error {
	switch {
	case props == nil:
		return errors.New("props must not be nil")
	case mailboxOf(props) == nil || spawnerOf(props) == nil || onInitOf(props) == nil || senderMiddlewareOf(props) == nil || decoratorsOf(props) == nil:
		return errors.New("this version of protoactor-go is not supported; use the one in Holdfast's go.mod")
	case *spawnerOf(props) != nil:
		return errors.New("an entity must be a single actor, not a router or other Props with a spawn function; spawn those as its children")
	}
	return nil
}

// wrap returns a copy of props whose actors, and their descendants, belong to t.
func (t *tree) wrap(props *actor.Props, top bool) *actor.Props {
	produce := *mailboxOf(props)
	if produce == nil {
		produce = actor.Unbounded()
	}
	wrapped := props.Clone(
		actor.WithMailbox(func() actor.Mailbox { return &mailbox{Mailbox: produce(), tree: t, top: top} }),
		actor.WithReceiverMiddleware(t.guardStop),
		actor.WithSenderMiddleware(t.sender(len(*senderMiddlewareOf(props)) == 0)),
		actor.WithSpawnMiddleware(t.spawnChild),
	)
	if t.node.scopeOf(t.id).Access().Tenant() != "" {
		// The actor may expect the context type of its own decorators, so they must wrap this one.
		decorators := slices.Insert(*decoratorsOf(wrapped), 0, t.confine)
		*decoratorsOf(wrapped) = nil
		wrapped.Configure(actor.WithContextDecorator(decorators...))
	}
	if onInit := onInitOf(wrapped); top {
		*onInit = slices.Insert(*onInit, 0, t.adopt)
	} else if t.overlaps {
		*onInit = slices.Insert(*onInit, 0, rejectPersistent)
	}
	return wrapped
}

// guardStop recovers from a panic while an actor stops. Proto.Actor would restart the actor or
// leave it half stopped, and the shard could not move.
func (t *tree) guardStop(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		switch envelope.Message.(type) {
		case *actor.Stopping, *actor.Stopped:
			defer func() {
				if reason := recover(); reason != nil {
					t.logPanic(reason, debug.Stack())
				}
			}()
		}
		next(ctx, envelope)
	}
}

// sender returns the last sender middleware of an actor in t. If it is the only one, it removes the envelope
// that Proto.Actor has added for its sake, because priority mailboxes do not look into envelopes.
func (t *tree) sender(only bool) actor.SenderMiddleware {
	return func(actor.SenderFunc) actor.SenderFunc {
		return func(_ actor.SenderContext, to *actor.PID, envelope *actor.MessageEnvelope) {
			var message any = envelope
			if only && envelope.Sender == nil && envelope.Header == nil {
				message = envelope.Message
			}
			system := t.node.system
			if to == t.pid {
				// A timer that outlives the actor must not start the entity again.
				system.Root.Send(t.name, message)
				return
			}
			if !t.sendToEntity(to, message) {
				system.Root.Send(to, message)
			}
		}
	}
}

// sendToEntity sends a message from an actor in t. It returns false if to is not the PID of an entity.
func (t *tree) sendToEntity(to *actor.PID, message any) bool {
	if to.GetAddress() != clusterAddress {
		return false
	}
	a, descendant, ok := parseAddress(to.GetId())
	n := nodeAt(t.node.system, a)
	if !ok || descendant || n == nil {
		return false
	}
	var via sharding.Router = entityRouter{t.node.regions, t.node, t.id}
	if d := t.current.Load(); d != nil && d.envelope.Sender == to { // an entity that all tenants share may have asked
		via = t.node.regions
	}
	n.send(via, to, message)
	n.outbox.track(a.id, t)
	return true
}

// spawnChild is the spawn middleware that adds children to t.
func (t *tree) spawnChild(next actor.SpawnFunc) actor.SpawnFunc {
	return func(system *actor.ActorSystem, id string, child *actor.Props, parent actor.SpawnerContext) (*actor.PID, error) {
		if name, ok := strings.CutPrefix(id, t.pid.GetId()+"/"); ok && t.overlaps {
			id = t.name.GetId() + "/" + name // a child of the abandoned actor may have the usual name
		}
		pid, err := next(system, id, t.wrap(child, false), parent)
		if err == nil && *spawnerOf(child) != nil {
			wrapRouter(system, pid)
		}
		return pid, err
	}
}

// rejectPersistent fails the spawn of a child that would not find its events under a temporary name.
func rejectPersistent(ctx actor.Context) {
	if _, ok := ctx.Actor().(interface{ PersistReceive(message proto.Message) }); ok {
		ctx.ActorSystem().ProcessRegistry.Remove(ctx.Self())
		//nolint:forbidigo // Spawn reports its other errors to the parent in the same way
		panic(fmt.Sprintf("%s uses the persistence plugin, and cannot start while an abandoned actor of its entity is running on this node", ctx.Self().GetId()))
	}
}

// routerProcess wraps the process of a Proto.Actor router. When its parent stops or restarts, the
// original reports that it has terminated, but leaves its routees running.
type routerProcess struct {
	actor.Process

	system *actor.ActorSystem
	// supervisor is the actor that is the parent of the routees.
	supervisor *actor.PID
}

// wrapRouter wraps the process of pid if it is a router.
func wrapRouter(system *actor.ActorSystem, pid *actor.PID) {
	registry := system.ProcessRegistry
	process, _ := registry.GetLocal(pid.GetId())
	supervisor := system.NewLocalPID(pid.GetId() + "/router")
	_, isActor := process.(*actor.ActorProcess)
	if _, ok := registry.GetLocal(supervisor.GetId()); ok && !isActor {
		registry.Remove(pid)
		registry.Add(&routerProcess{process, system, supervisor}, pid.GetId())
	}
}

// SendSystemMessage implements actor.Process.
func (r *routerProcess) SendSystemMessage(pid *actor.PID, message any) {
	if _, ok := message.(*actor.Stop); !ok {
		r.Process.SendSystemMessage(pid, message)
		return
	}
	// Stop would give up after 10 s, but the entity must wait for its routees like for any descendant.
	stopped := actor.NewFuture(r.system, -1)
	supervisor, _ := r.system.ProcessRegistry.Get(r.supervisor)
	supervisor.SendSystemMessage(r.supervisor, &actor.Watch{Watcher: stopped.PID()})
	supervisor.Stop(r.supervisor)
	go func() {
		_ = stopped.Wait() // it has no timeout
		r.system.ProcessRegistry.Remove(pid)
		r.Process.SendSystemMessage(pid, message)
	}()
}
