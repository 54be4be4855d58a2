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
func (n *Node) waitForBalancer(ctx context.Context) error {
	if n.APIAddr() == "" || !n.cluster.SessionValid() || n.cfg.isOnLaptop(n.View().Members) {
		return nil
	}

	idle := n.cfg.DrainIdle
	limit := time.Now().Add(max(drainPeriods*idle, minDrainLimit))
	for period := idle; ; period = drainTick {
		attempt, cancel := context.WithTimeout(ctx, period)
		err := n.app.drain.WaitQuiet(attempt, idle)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		if time.Since(n.app.drain.LastConn()) < idle && (time.Now().After(limit) || !n.hasSuccessor()) {
			n.cfg.Logger.InfoContext(ctx, "clients are still connecting, but the node stops waiting for them", slog.String("addr", n.APIAddr()))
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
