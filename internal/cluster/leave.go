package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// Leave starts a graceful departure by setting this node's status to Leaving. The leader
// then moves the node's shards to other members. If the node is a Raft voter or the
// leader, other members take over those roles too. The node keeps forwarding requests
// during that time.
//
// After Leave has been called, the node never tries to take over a cluster that has lost
// its quorum.
func (c *Cluster) Leave(ctx context.Context) error {
	c.leaving.Store(true)
	if s, ok := c.Status(); ok && s != member.Up && s != member.Joining {
		return nil
	}
	return c.propose(ctx, wire.Propose{Status: member.Leaving})
}

// Evacuated waits for this node's shards to move to other members. It returns true once
// the node owns no shards. It returns false if the node still owns shards but no other
// member can host them, for example because a new release removed their entity type.
//
// Evacuated returns an error if the node loses its membership. The caller must then shut
// the node down without further waiting. As long as a former voter still responds, it
// prevents the other nodes from forming the cluster again.
func (c *Cluster) Evacuated(ctx context.Context) (bool, error) {
	empty := false
	err := c.awaitTable(ctx, func(t *table.Table) bool {
		switch protocol.Leaves(t, c.self.ID) {
		case protocol.BetweenTables, protocol.Stays, protocol.ShardsMove:
			return false
		case protocol.OwnsNothing, protocol.Exits, protocol.HasLeft:
			empty = true
		case protocol.ShardsStay:
		}
		return true
	})
	if err != nil {
		return empty, fmt.Errorf("cluster: evacuate: %w", err)
	}
	return empty, nil
}

// Released commits that this node has stopped the shards in ops.
func (c *Cluster) Released(ctx context.Context, ops []placement.Op) error {
	return c.propose(ctx, wire.Propose{Ops: ops})
}

// Exit removes this node from the cluster. Call it after the node's shards have moved.
// Exit blocks until the cluster has removed the node. If all members are leaving and this
// node is the last to go, Exit blocks until the other members have left.
func (c *Cluster) Exit(ctx context.Context) error {
	if c.generation.Load() == 0 {
		return nil
	}
	c.leaving.Store(true)
	c.withdrawPledges(ctx)
	c.exiting.Store(true)
	if err := c.propose(ctx, wire.Propose{Status: member.Exiting}); err != nil && !errors.Is(err, ErrNotRunning) {
		return fmt.Errorf("cluster: exit: %w", err)
	}

	for {
		// Get the channel before checking the table, so that no change is missed.
		changed := c.replica.Changed()

		// The last node stays until the others know that they have been removed.
		if l := c.leading.Load(); l != nil && protocol.Last(c.View().Members, c.self.ID) && l.pushing.Load() == 0 {
			if c.cfg.Arbiter != nil {
				// A row without voters tells the next generation that no node is left.
				if closed, err := l.closeGeneration(ctx); closed {
					return err
				}
				continue
			}
			return nil
		}

		if c.notInTable() || (c.session.ended.Load() && c.isAbandoned()) {
			return nil
		}

		// The reply to a renewal also reports the removal, in case the leader's push does not arrive.
		c.renewNow()
		select {
		case <-c.removed:
			return nil
		case <-changed:
		case <-time.After(50 * time.Millisecond):
		case <-c.membershipOver:
			return fmt.Errorf("cluster: exit: %w", c.endReason)
		case <-ctx.Done():
			return fmt.Errorf("cluster: exit: %w", ctx.Err())
		}
	}
}

// isAbandoned reports whether this leaving node can no longer be removed; see [protocol.Abandoned].
func (c *Cluster) isAbandoned() (yes bool) {
	c.recovery.read(func(f *protocol.Facts) { yes = protocol.Abandoned(f) })
	return yes
}

// markRemoved tells Exit that the cluster has removed this node.
func (c *Cluster) markRemoved() { c.removedOnce.Do(func() { close(c.removed) }) }
