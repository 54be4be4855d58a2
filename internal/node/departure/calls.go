package departure

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// unroutableTick is the polling interval of FailUnroutableCalls.
const unroutableTick = 50 * time.Millisecond

// FailUnroutableCalls fails requests that are waiting for a shard that will never get
// an owner, until the returned function is called. This happens when the whole
// cluster stops, and such requests would delay the last nodes. If the node has
// lost its membership, all waiting requests fail.
func (d *Departure) FailUnroutableCalls(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for more := true; more; more = wait.Sleep(ctx, unroutableTick) {
			switch {
			case d.Cluster.Err() != nil:
				d.Regions.FailWaiting()
			case !hasOwners(d.Cluster):
				d.Regions.FailUnowned()
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// FailCallsInClusterStop fails the calls that wait for an owner while all members are stopping, such as calls from
// shutdown tasks. It does nothing until started is closed, and returns when ctx is done.
func (d *Departure) FailCallsInClusterStop(ctx context.Context, started <-chan struct{}) error {
	select {
	case <-started:
	case <-ctx.Done():
	}
	for wait.Sleep(ctx, unroutableTick) {
		switch {
		case d.Cluster.Err() != nil:
			d.Regions.FailWaiting()
		case !d.othersRemain():
			d.Regions.FailUnowned()
		}
	}
	return nil
}

// hasOwners reports whether a member could become the owner of a shard.
func hasOwners(c *cluster.Cluster) bool {
	if !c.SessionValid() {
		return false // this node's table may be outdated, and no other node updates it
	}
	for _, m := range c.View().Members {
		if m.Status == member.Up || m.Status == member.Joining {
			return true
		}
	}
	return false
}
