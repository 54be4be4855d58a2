package protoactor

import (
	"runtime/debug"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast/internal/call/failures"
	"github.com/holdfast-go/holdfast/sharding"
)

// mailbox wraps the mailbox of an actor in a tree, and sits between it and the actor. It holds messages
// during a pause, drops them once the tree has halted, and reports the progress of deliveries.
type mailbox struct {
	actor.Mailbox

	tree    *tree
	top     bool
	invoker actor.MessageInvoker

	// The following fields belong to the actor's goroutine.
	stopping bool
	// handling is the delivery that the actor is handling, if any.
	handling *delivery
}

// RegisterHandlers implements actor.Mailbox. Spawn calls it before the actor receives Started.
func (m *mailbox) RegisterHandlers(invoker actor.MessageInvoker, dispatcher actor.Dispatcher) {
	m.invoker = invoker
	m.Mailbox.RegisterHandlers(m, dispatcher)
	if t := m.tree; m.top {
		// A Watch in the mailbox could come too late, if the actor stops itself when it starts.
		invoker.InvokeSystemMessage(&actor.Watch{Watcher: t.replies})
		t.mailbox = m
	}
}

// Start implements actor.Mailbox. Spawn calls it last.
func (m *mailbox) Start() {
	m.Mailbox.Start()
	if t := m.tree; m.top {
		t.node.addTree(t)
	}
}

// InvokeUserMessage implements actor.MessageInvoker.
func (m *mailbox) InvokeUserMessage(message any) {
	if !m.tree.mayRun() {
		m.reportDropped(message)
		return
	}
	if m.top && !m.stopping && m.tree.failure.Load() != nil {
		m.tree.failure.Store(nil)
	}

	if d := m.tree.current.Load(); m.top && d != nil && message == any(d.envelope) {
		if m.stopping { // the entity passes it to the next actor
			return
		}
		growStack(0)
		m.handling = d
		d.begin()
	}

	if d := m.tree.current.Load(); m.top && !m.stopping && d.startsWith(message) {
		d.begin() // the next actor must not receive the batch again
	}
	m.invoker.InvokeUserMessage(message)
	if d := m.handling; d != nil {
		m.handling = nil
		d.release()
	}
}

// growStack grows the goroutine's stack to 8 KiB. Proto.Actor starts a goroutine whenever an idle actor gets a message,
// and copying its stack now is much cheaper than doing so repeatedly below all the middleware.
//
//go:noinline
func growStack(i int) byte { // the result keeps the frame from being optimized away
	var frame [4 << 10]byte
	return frame[i]
}

// reportDropped reports a message that the top-level actor will not handle. The caller of a delivery gets an error
// instead.
func (m *mailbox) reportDropped(message any) {
	if d := m.tree.current.Load(); !m.top || (d != nil && message == any(d.envelope)) {
		return
	}
	message = actor.UnwrapEnvelopeMessage(message)
	if _, internal := message.(actor.AutoReceiveMessage); !internal {
		m.tree.logDropped(message)
	}
}

// InvokeSystemMessage implements actor.MessageInvoker.
func (m *mailbox) InvokeSystemMessage(message any) {
	mayRun := m.tree.mayRun() // most system messages run the actor's code, so they too wait during a pause
	switch message := message.(type) {
	case *actor.Failure:
		if m.top { // its supervisor may escalate the failure
			m.tree.recordFailure(message.Reason)
		}
	case *actor.Stop:
		m.stopping = true
	case *actor.Restart:
		if m.stopping { // Proto.Actor would bring the actor back
			return
		}
	case *actor.Started, *actor.Watch, *actor.Unwatch, *actor.Terminated:
	default: // the continuation of ReenterAfter
		if !mayRun {
			return
		}
	}
	m.invoker.InvokeSystemMessage(message)
}

// EscalateFailure implements actor.MessageInvoker. The mailbox calls it when it recovers from a panic.
func (m *mailbox) EscalateFailure(reason, message any) {
	m.tree.logPanic(reason, debug.Stack())
	if d := m.handling; d != nil {
		m.handling = nil
		m.tree.failDelivery(d, sharding.Errorf(sharding.Failed, "the actor %w: %v", failures.ErrPanicked, reason))
	}
	if m.top {
		m.tree.recordFailure(reason)
	}
	// A guardian panics if its strategy escalates, which would terminate the node's process.
	defer func() {
		if reason := recover(); reason != nil {
			m.tree.logPanic(reason, debug.Stack())
			m.tree.halt()
		}
	}()
	m.invoker.EscalateFailure(reason, message)
}
