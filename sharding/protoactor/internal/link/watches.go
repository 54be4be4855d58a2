package link

import (
	"errors"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/sharding"
)

// resendAfter is the backoff after a Watch or a Terminated may have been lost.
const resendAfter = time.Second

type pidKey struct{ address, id string }

func keyOf(pid *actor.PID) pidKey { return pidKey{pid.GetAddress(), pid.GetId()} }

// watches is the actor.Process that watches the actors of other nodes on behalf of this node's. Other nodes could not
// address one particular actor of an entity.
type watches struct {
	actor.Process // dead letters

	link *Link
	pid  *actor.PID

	mu  sync.Mutex
	all map[pidKey]*watch
}

// watch holds the local watchers of one actor.
type watch struct {
	who      *actor.PID
	node     member.NodeID
	watchers map[pidKey]*actor.PID
}

func newWatches(l *Link) *watches {
	ws := &watches{Process: l.system.DeadLetter, link: l, all: map[pidKey]*watch{}}
	ws.pid, _ = l.system.ProcessRegistry.Add(ws, "$watches")
	return ws
}

func (ws *watches) add(who, watcher *actor.PID) {
	ws.mu.Lock()
	m, isMember := ws.link.Members()[who.GetAddress()]
	w := ws.all[keyOf(who)]
	if w == nil {
		w = &watch{who: who, node: m.ID, watchers: map[pidKey]*actor.PID{}}
		ws.all[keyOf(who)] = w
	}

	w.watchers[keyOf(watcher)] = watcher
	ws.mu.Unlock()
	switch {
	case ws.link.transport == nil:
		ws.link.logUndelivered(who, errTenants)
		ws.end(who, actor.TerminatedReason_NotFound)
	case !isMember:
		ws.end(who, actor.TerminatedReason_AddressTerminated)
	default:
		ws.link.sendReliably(m.ID, who, &actor.Watch{Watcher: ws.pid})
	}
}

func (ws *watches) remove(who, watcher *actor.PID) {
	ws.mu.Lock()
	defer ws.mu.Unlock() // a later Watch must not overtake the Unwatch
	w := ws.all[keyOf(who)]
	if w == nil {
		return
	}
	delete(w.watchers, keyOf(watcher))
	if len(w.watchers) == 0 {
		delete(ws.all, keyOf(who))
		ws.link.trySend(who, &actor.Unwatch{Watcher: ws.pid})
	}
}

// SendSystemMessage implements actor.Process.
func (ws *watches) SendSystemMessage(_ *actor.PID, message any) {
	if m, ok := message.(*actor.Terminated); ok {
		ws.end(m.GetWho(), m.GetWhy())
	}
}

// endOrphans notifies the watchers of actors whose node has left the cluster.
func (ws *watches) endOrphans() {
	var orphans []*watch
	ws.mu.Lock()
	members := ws.link.Members()
	for key, w := range ws.all {
		if members[key.address].ID != w.node {
			orphans = append(orphans, w)
			delete(ws.all, key)
		}
	}
	ws.mu.Unlock()
	for _, w := range orphans {
		ws.notify(w, actor.TerminatedReason_AddressTerminated)
	}
}

func (ws *watches) end(who *actor.PID, why actor.TerminatedReason) {
	ws.mu.Lock()
	w := ws.all[keyOf(who)]
	delete(ws.all, keyOf(who))
	ws.mu.Unlock()
	if w != nil {
		ws.notify(w, why)
	}
}

func (ws *watches) notify(w *watch, why actor.TerminatedReason) {
	for _, watcher := range w.watchers {
		process, _ := ws.link.system.ProcessRegistry.Get(watcher)
		process.SendSystemMessage(watcher, &actor.Terminated{Who: w.who, Why: why})
	}
}

// sendReliably repeats an idempotent message until node has accepted it, or either node has left. It never blocks.
func (l *Link) sendReliably(node member.NodeID, to *actor.PID, message any) {
	lane, post, err := l.preparePost(to, message)
	if err != nil || lane.To().ID != node || l.system.IsStopped() {
		return
	}
	post.Deadline = time.Now().Add(sharding.DefaultTimeout)
	post.Done = func(_ []byte, err error) {
		if failure, ok := errors.AsType[*remote.Error](err); ok && failure.Code == remote.CodeNoService {
			go l.watches.end(to, actor.TerminatedReason_NotFound)
		} else if err != nil {
			time.AfterFunc(resendAfter, func() { l.sendReliably(node, to, message) })
		}
	}
	if err := lane.Post(post); err != nil {
		post.Done(nil, err)
	}
}
