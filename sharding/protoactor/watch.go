package protoactor

import (
	"context"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// watchPrefix starts the name of each watch in the process registry.
	watchPrefix = "watch/"
	// locateAgain is the backoff after a watched grain could not be located.
	locateAgain = 5 * time.Second
)

// watchKey identifies a watch. It compares watchers by pointer, because all activations of a grain have equal PIDs.
type watchKey struct {
	id      string
	watcher *actor.PID
}

// watch is the actor.Process that watches a grain on behalf of one local actor. It locates the grain's current tree,
// and watches that like an ordinary actor. It also watches the watcher, so that it is removed when either one stops.
type watch struct {
	watchKey

	node *node
	// pid is the PID of this process.
	pid *actor.PID
	// grain is the PID that the watcher has passed to Watch.
	grain *actor.PID
	// tree is nil until the grain has been located.
	tree atomic.Pointer[actor.PID]
}

// location is the reply of the method leave. Watches call that method to find a grain without starting it.
type location struct {
	// Address and Tree are the PID of the entity's tree.
	Address string `json:"address,omitempty"`
	Tree    string `json:"tree,omitempty"`
	// Stopped is set instead if the entity has no actor.
	Stopped bool `json:"stopped,omitempty"`
}

func (n *node) sendSignal(to *actor.PID, message actor.SystemMessage) {
	process, _ := n.system.ProcessRegistry.Get(to)
	process.SendSystemMessage(to, message)
}

// changeWatch handles a Watch or an Unwatch of a grain. It returns false for other messages, and for the messages that
// a watch sends to its watcher.
func (n *node) changeWatch(grain *actor.PID, message any) bool {
	m, ok := message.(interface{ GetWatcher() *actor.PID })
	if !ok || strings.HasPrefix(m.GetWatcher().GetId(), watchPrefix) {
		return false
	}

	a, _, _ := parseAddress(grain.GetId())
	key := watchKey{a.id, m.GetWatcher()}
	v, _ := n.watches.Load(key)
	w, exists := v.(*watch)

	if _, add := message.(*actor.Watch); add && !exists {
		n.startWatch(key, grain)
	} else if !add && exists {
		w.end(nil)
	}
	return true
}

func (n *node) startWatch(key watchKey, grain *actor.PID) {
	w := &watch{watchKey: key, node: n, grain: grain}
	w.pid, _ = n.system.ProcessRegistry.Add(w, watchPrefix+n.newSerial())
	n.watches.Store(key, w)

	if !isFuture(w.watcher) { // any message would complete it
		n.sendSignal(w.watcher, &actor.Watch{Watcher: w.pid})
	}

	if t := n.treeOf(grain); t != nil {
		w.watchTree(t.replies)
	} else {
		w.queueLookup()
	}
}

func (w *watch) isActive() bool {
	current, _ := w.node.watches.Load(w.watchKey)
	return current == w
}

// queueLookup lets the outbox call locateTree, which must follow an earlier Get and precede a later PoisonPill.
func (w *watch) queueLookup() {
	if n := w.node; w.isActive() && !n.system.IsStopped() {
		n.outbox.post(w.id, letter{to: w.grain, sender: w.pid, watch: w})
	}
}

// locateTree asks the entity for its tree. The outbox handles the error.
func (w *watch) locateTree(ctx context.Context) error {
	if !w.isActive() {
		return nil
	}

	n := w.node
	at, err := n.typ.leave.Ask(ctx, n.regions, w.id, struct{}{})
	switch code := sharding.CodeOf(err); {
	case code == sharding.Lost && !isFuture(w.watcher): // as in Proto.Actor when a connection breaks
		w.end(&actor.Terminated{Why: actor.TerminatedReason_AddressTerminated})
	case code == sharding.Malformed: // no grain can have this ID
		w.end(&actor.Terminated{Why: actor.TerminatedReason_NotFound})
	case err != nil && sharding.MayHaveRun(err):
		w.retryLookup()
	case err != nil:
		return err

	case at.Stopped:
		w.end(&actor.Terminated{Why: actor.TerminatedReason_NotFound})
	default:
		w.watchTree(actor.NewPID(at.Address, at.Tree))
	}
	return nil
}

func (w *watch) retryLookup() {
	if isFuture(w.watcher) { // it times out
		w.end(nil)
		return
	}
	time.AfterFunc(locateAgain, w.queueLookup)
}

func (w *watch) watchTree(pid *actor.PID) {
	w.tree.Store(pid)
	w.node.sendSignal(pid, &actor.Watch{Watcher: w.pid})

	if !w.isActive() { // the Unwatch may have come first
		w.node.sendSignal(pid, &actor.Unwatch{Watcher: w.pid})
	}
}

// end removes the watch. cause is the termination of the grain or the watcher, or nil.
func (w *watch) end(cause *actor.Terminated) {
	n := w.node
	if !n.watches.CompareAndDelete(w.watchKey, w) {
		return
	}
	n.system.ProcessRegistry.Remove(w.pid)

	watcherRuns := !w.watcher.Equal(cause.GetWho())
	if watcherRuns && !isFuture(w.watcher) {
		n.sendSignal(w.watcher, &actor.Unwatch{Watcher: w.pid})
	}

	if watcherRuns && cause != nil {
		n.sendSignal(w.watcher, &actor.Terminated{Who: w.grain, Why: cause.GetWhy()})
	} else if pid := w.tree.Load(); pid != nil {
		n.sendSignal(pid, &actor.Unwatch{Watcher: w.pid})
	}
}

// SendSystemMessage implements actor.Process.
func (w *watch) SendSystemMessage(_ *actor.PID, message any) {
	if cause, ok := message.(*actor.Terminated); ok {
		w.end(cause)
	}
}

// SendUserMessage implements actor.Process. It receives the DeadLetterResponse of the outbox.
func (w *watch) SendUserMessage(*actor.PID, any) { w.retryLookup() }

// Stop implements actor.Process.
func (*watch) Stop(*actor.PID) {}

// watcherKey is the PID of a local watch, or of the link of another node.
type watcherKey struct{ address, id string }

// addWatcher notifies pid once the actor has handled Stopped. The actor itself would do so too early if it is stopping.
func (t *tree) addWatcher(pid *actor.PID) {
	w := watcherKey{pid.GetAddress(), pid.GetId()}

	t.mu.Lock()
	if t.watchers == nil {
		t.watchers = map[watcherKey]bool{}
	}
	if local := t.replies.GetAddress(); w.address != local && !t.watchers[w] { // a new node may have replaced another
		members := t.node.link.Members()
		maps.DeleteFunc(t.watchers, func(old watcherKey, _ bool) bool { return old.address != local && members[old.address].ID == "" })
	}

	t.watchers[w] = true
	t.mu.Unlock()

	if t.hasStopped() {
		t.notifyWatchers()
	}
}

func (t *tree) removeWatcher(pid *actor.PID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.watchers, watcherKey{pid.GetAddress(), pid.GetId()})
}

func (t *tree) notifyWatchers() {
	t.mu.Lock()
	watchers := t.watchers
	t.watchers = nil
	t.mu.Unlock()

	for w := range watchers {
		t.node.sendSignal(actor.NewPID(w.address, w.id), &actor.Terminated{Who: t.replies})
	}
}
