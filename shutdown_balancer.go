package holdfast

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

const (
	// New connections extend the wait for the load balancer to at most drainPeriods times DrainIdle, or minDrainLimit if
	// that is longer.
	drainPeriods  = 6
	minDrainLimit = 5 * time.Second
	// drainTick is the polling interval of waitForBalancer.
	drainTick = 100 * time.Millisecond
)

// waitForBalancer waits until no new connection has arrived for DrainIdle.
//
// A client that polls the node directly looks like a load balancer that has not reacted yet, but it never stops.
// New connections therefore extend the wait only up to a limit, and only while another member could take the traffic.
// On ECS and Kubernetes, the limit is the phase's timeout, because load balancers there can take tens of seconds to react.
func (n *Node) waitForBalancer(ctx context.Context) error {
	if n.APIAddr() == "" || !n.cluster.SessionValid() || n.cfg.isOnLaptop(n.View().Members) {
		return nil
	}

	idle := n.cfg.DrainIdle
	limited := n.cfg.Task == nil && n.cfg.Pod == nil
	limit := time.Now().Add(max(drainPeriods*idle, minDrainLimit))
	for period := idle; ; period = drainTick {
		attempt, cancel := context.WithTimeout(ctx, period)
		err := n.app.drain.WaitQuiet(attempt, idle)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}

		switch {
		case time.Since(n.app.drain.LastConn()) >= idle: // the next attempt succeeds
		case !n.hasSuccessor():
			n.cfg.Logger.InfoContext(ctx, "clients are still connecting, but no other member could serve them", slog.String("addr", n.APIAddr()))
			return nil
		case limited && time.Now().After(limit):
			n.cfg.Logger.WarnContext(ctx, "clients are still connecting, but the node stops waiting: if they use a load balancer, raise DrainIdle",
				slog.String("addr", n.APIAddr()))
			return nil
		}
	}
}

// hasSuccessor reports whether another member is up or about to be.
func (n *Node) hasSuccessor() bool {
	return slices.ContainsFunc(n.View().Members, func(m member.Member) bool {
		return m.ID != n.Self().ID && (m.Status == member.Up || m.Status == member.Joining)
	})
}
