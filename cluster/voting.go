package cluster

import (
	"context"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/generation"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/session"
	"github.com/holdfast-go/holdfast/sbr/partition"
)

// Voters returns the members that vote in Raft, according to this node's latest Raft
// configuration, sorted by ID. The result is for display only; do not base decisions on
// it.
//
// Only voters receive the Raft configuration, so ok is false if this node is not a voter.
// Such a node can estimate the list with voters.Choose.
func (c *Cluster) Voters() (voters []member.NodeID, ok bool) {
	in := c.instance()
	if in == nil {
		return nil, false
	}
	all := in.voters()
	voters = generation.IDs(all)
	slices.Sort(voters)
	if !slices.Contains(voters, c.self.ID) {
		return nil, false // removed since, or still catching up: its configuration is outdated
	}
	return voters, true
}

// AllowsLossy reports whether the cluster would currently keep running after a failure
// that leaves fewer than half of its voters. The result is true if this node sets
// Config.AllowLossy, or if the store records that all members allow it. AllowsLossy
// returns an error if it cannot read the store.
func (c *Cluster) AllowsLossy(ctx context.Context) (bool, error) {
	if c.cfg.AllowLossy || c.cfg.Arbiter == nil {
		return c.cfg.AllowLossy, nil
	}
	row, err := c.row(ctx)
	return row.Lossy, err
}

// Simulated converts t for use in a simulated partition.
func (t Timing) Simulated() partition.Timing {
	t = t.WithDefaults()
	shardsMove := t.sessions().ExpireAfter()
	return partition.Timing{
		Election: 2 * t.Heartbeat, SessionEnds: t.SessionTTL, ShardsMove: shardsMove, Downed: shardsMove + t.StableAfter,
		Hopeless: 2 * t.Heartbeat, GiveUp: t.LostAfter, Patience: t.Patience,
		Lease: session.Outlast(max(0, t.Lease)),
	}
}
