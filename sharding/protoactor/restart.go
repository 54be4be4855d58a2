package protoactor

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// A node stops its actors when its session expires. If it then keeps its shards, their entities stay in memory, so
// package sharding has no reason to restart the remembered ones. The node restarts their actors itself.

// restartTimeout limits how long one entity can delay the restarts of the others.
const restartTimeout = time.Second

// interrupt halts actors that the node may no longer run, and schedules their restart if they are remembered.
func (t *tree) interrupt() {
	if t.node.typ.Remember && !t.halted.Load() && !t.interrupted.Swap(true) {
		t.node.scheduleRestart(t)
	}
	t.halt()
}

func (n *node) scheduleRestart(t *tree) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.interrupted = append(n.interrupted, t)
}

func (n *node) takeInterrupted() []*tree {
	n.mu.Lock()
	defer n.mu.Unlock()
	trees := n.interrupted
	n.interrupted = nil
	return trees
}

// restartInterrupted restarts interrupted actors until ctx is done. It retries until an entity has a new actor or has
// stopped, because the session can expire again at any time.
func (n *node) restartInterrupted(ctx context.Context) {
	for wait.Sleep(ctx, 4*checkEvery) {
		for _, t := range n.takeInterrupted() {
			if t.interrupted.Load() && !t.dismissed.Load() && !n.tryRestart(ctx, t) {
				n.scheduleRestart(t)
			}
		}
	}
}

// tryRestart asks the entity of t to replace it, and reports whether the entity has replied.
func (n *node) tryRestart(ctx context.Context, t *tree) bool {
	if !t.hasStopped() || !t.assignment.Valid() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()

	// Unlike a message, this method cannot revive an actor that the program has stopped in the meantime.
	_, err := n.typ.leave.Ask(ctx, n.regions, t.id, struct{}{})
	return err == nil
}
