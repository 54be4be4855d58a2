package protoactor

import (
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/private"
)

// This file tracks the replies that an actor has deferred, so that a move can wait for them. All calls to the shard
// are buffered during the move, so it waits only if there is evidence that a reply is expected.

// awaitReplies waits until outstanding returns false or the actor has stopped, but no longer than limit.
func (t *tree) awaitReplies(limit time.Duration, outstanding func() bool) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for outstanding() || t.finishing.Load() > 0 {
		select {
		case <-t.progress:
		case <-t.stopped:
			return
		case <-timer.C:
			return
		}
	}
}

// notifyProgress wakes awaitReplies.
func (t *tree) notifyProgress() {
	if t.dismissed.Load() {
		t.progress.Notify()
	}
}

// hasPending reports whether a call could still receive a reply.
func (t *tree) hasPending() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.pending) > 0
}

// owesReply reports whether a caller or a future is waiting, or a continuation may reply.
func (t *tree) owesReply() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.pending {
		if !d.relay.GetReplyOptional() {
			return true
		}
	}
	return len(t.futures) > 0 || t.continuations.Load() > 0
}

// trackContinuation counts a continuation until done is called. The count also expires, because the continuation of a
// child that has stopped never runs.
func (t *tree) trackContinuation() (done func()) {
	t.continuations.Add(1)
	release := func() {
		t.continuations.Add(-1)
		t.notifyProgress()
	}
	expiry := time.AfterFunc(sharding.DefaultTimeout, release)
	return func() {
		if expiry.Stop() {
			release()
		}
	}
}

func isFuture(pid *actor.PID) bool { return strings.HasPrefix(pid.GetId(), "future$") }

// trackFuture records the sender of a grain's message until it gets a reply, if it is a future. It returns sender.
func (t *tree) trackFuture(sender *actor.PID) *actor.PID {
	if !isFuture(sender) {
		return sender
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.futures == nil {
		t.futures = map[*actor.PID]*time.Timer{}
	}
	if len(t.futures) < t.node.typ.mailboxSize() {
		private.Redirect(sender, trackedFuture{t})
		t.futures[sender] = time.AfterFunc(sharding.DefaultTimeout, func() { t.forgetFuture(sender) })
	}
	return sender
}

func (t *tree) forgetFuture(pid *actor.PID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if expiry := t.futures[pid]; expiry != nil {
		expiry.Stop()
		delete(t.futures, pid)
		t.notifyProgress()
	}
}

// trackedFuture is an actor.Process that observes the reply to a future, even if a goroutine or PipeTo sends it.
type trackedFuture struct{ tree *tree }

func (f trackedFuture) process(pid *actor.PID) actor.Process {
	process, _ := f.tree.node.system.ProcessRegistry.Get(pid)
	return process
}

// SendUserMessage implements actor.Process.
func (f trackedFuture) SendUserMessage(pid *actor.PID, message any) {
	f.tree.node.options.OnReply(actor.UnwrapEnvelopeMessage(message))
	f.process(pid).SendUserMessage(pid, message)
	f.tree.forgetFuture(pid)
}

// SendSystemMessage implements actor.Process.
func (f trackedFuture) SendSystemMessage(pid *actor.PID, message any) {
	f.process(pid).SendSystemMessage(pid, message)
}

// Stop implements actor.Process.
func (f trackedFuture) Stop(pid *actor.PID) { f.process(pid).Stop(pid) }
