package cluster

import (
	"context"
	"errors"

	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// If the store is a [Witness], the only node of a cluster can be replaced
// immediately after it is killed. Other stores cannot prove that the process has
// exited, so the new node waits until the old session has expired on every clock.
//
// The claim row refers to a store lock for as long as only the lock's owner can
// have had a session, in this generation or an earlier one. A free lock therefore
// proves that no session is in use. The leader removes the reference before it
// accepts a second node.

// holdLock makes this process hold the lock of its store until it ends. It returns the lock's
// name, "" if the store is no Witness.
func (c *Cluster) holdLock() (lock string) {
	if w, ok := c.cfg.Arbiter.(Witness); ok {
		return w.Attest()
	}
	return ""
}

// loneNodeEnded reports whether the row refers to a lock whose owner has exited.
// That owner is the only process that may have had a session.
func (c *Cluster) loneNodeEnded(row generation.Row) bool {
	w, ok := c.cfg.Arbiter.(Witness)
	return ok && row.Lock != "" && w.Ended(row.Lock)
}

// removeLock removes the lock from the claim row, before another node gets a session.
func (l *leadership) removeLock(ctx context.Context) error {
	done := make(chan protocol.Outcome, 1)
	l.step(protocol.Share{From: done})
	if awaitWritten(ctx, done) != protocol.Applied {
		return errors.New("cannot update the claim of a single-node cluster")
	}
	return nil
}

// awaitWritten waits until the claim that an event changes is written, and returns the outcome.
func awaitWritten(ctx context.Context, done <-chan protocol.Outcome) protocol.Outcome {
	select {
	case o := <-done:
		return o
	case <-ctx.Done():
		return protocol.Unknown
	}
}
