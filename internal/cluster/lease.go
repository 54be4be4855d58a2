package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// This file measures the lease on the claim row. The leader renews it by rewriting the row, and
// confirms sessions only while it holds the lease; internal/protocol has those rules. A new node
// that sees the row unchanged for longer may therefore form the next generation without proof that
// the old voters are dead.

// leaseDuration returns how long this node, as leader, confirms sessions after it has written
// the claim row. It is 0 when no lease applies: there is no store, or Timing.Lease is
// negative.
func (c *Cluster) leaseDuration() time.Duration {
	if c.cfg.Arbiter == nil {
		return 0
	}
	return max(0, c.cfg.Timing.Lease)
}

// watchClaim reads the claim row and measures how long it stays unchanged. Only nodes that may
// form a generation need it.
func (c *Cluster) watchClaim(ctx context.Context) (generation.Row, error) {
	row, err := c.readRow(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.claimSilence.Failed()
		return row, err
	}
	c.claimedGeneration = row.Generation
	c.claimWatch.Saw(row, time.Now())
	c.claimSilence.Saw(row, time.Now())
	return row, nil
}

// isSilenceConfirmed reports whether the store confirms that the voters of the row are silent.
func (c *Cluster) isSilenceConfirmed(row generation.Row) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claimSilence.Confirmed(row, time.Now(), generation.QuietAfter(c.cfg.Timing.SessionTTL, c.cfg.Timing.Heartbeat))
}

// recordRefusingVoters records that the voters of the row refuse connections, and returns the error for Form.
func (c *Cluster) recordRefusingVoters(row generation.Row) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claimSilence.Accuse()
	return fmt.Errorf("%w: the voters of generation %d refuse connections, but the store has not confirmed that they are silent", ErrClaimed, row.Generation)
}

// leaseLeft returns the time left until the row's lease expires if no leader renews it,
// and false when the row promises none. Below 0, it has expired by any clock.
func (c *Cluster) leaseLeft(row generation.Row) (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claimWatch.Left(row, time.Now())
}

// Earlier reads the store to help a starting node decide whether to form the cluster. The
// result earlier is true if the cluster has run before. Normally the node with the lowest
// address then forms it again. The result overdue is true if this node should stop
// waiting for that node.
//
// Call Earlier regularly from startup until the node is in a cluster. It needs repeated
// calls to measure how long the store's record has been unchanged.
func (c *Cluster) Earlier(ctx context.Context) (earlier, overdue bool) {
	if c.cfg.Arbiter == nil {
		return false, false
	}
	row, err := c.watchClaim(ctx)
	if err != nil {
		return false, false
	}
	return c.newcomer(row).Earlier()
}

// ClaimedGeneration returns the generation that [Cluster.Earlier] has last read from the store, or 0. renewed is true
// if the claim has changed since the first read, so a cluster has been running on this store rather than on the
// original of a copy.
func (c *Cluster) ClaimedGeneration() (number uint64, renewed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	return c.claimedGeneration, c.claimWatch.Written()
}
