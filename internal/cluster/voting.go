package cluster

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/partition"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// Voters returns the members that vote in Raft, according to this node's latest Raft
// configuration, sorted by ID. The result is for display only; do not base decisions on
// it.
//
// Only voters receive the Raft configuration, so ok is false if this node is not a voter.
// Such a node can use [Cluster.FetchVoters].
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
	if leader, _ := in.raft.LeaderWithID(); leader == "" && c.SessionValid() {
		return nil, false // a leader exists but does not contact this node, which has missed its removal
	}
	return voters, true
}

// FetchVoters is like [Cluster.Voters], but queries the leader if this node is not a voter.
// ok is false if the leader is unknown, does not support the query, or does not reply
// before ctx is done.
func (c *Cluster) FetchVoters(ctx context.Context) (voters []member.NodeID, ok bool) {
	voters, ok = c.Voters()
	if ok {
		return voters, true
	}
	return c.askLeaderForVoters(ctx)
}

// askLeaderForVoters returns the voters according to the leader, if that is another node.
func (c *Cluster) askLeaderForVoters(ctx context.Context) (voters []member.NodeID, ok bool) {
	leader := c.replica.Leader().Node
	if leader.ID == "" || leader.ID == c.self.ID || !c.SessionValid() {
		return nil, false
	}
	reply, err := c.transport.Ask(ctx, leader, serviceVoters, nil)
	if err != nil || json.Unmarshal(reply, &voters) != nil {
		return nil, false
	}
	return voters, len(voters) > 0
}

// Vote has the reasons why the other members need a node's vote. The zero value means that they do not.
type Vote struct {
	// Silent is set if another voter does not respond.
	Silent bool
	// Decisive is set if the responsive voters that stay are not a majority.
	Decisive bool
}

// CheckVote probes the voters, and reports whether the other members could lose their quorum if this node stopped now.
func (c *Cluster) CheckVote(ctx context.Context) Vote {
	in := c.instance()
	if in == nil {
		return Vote{}
	}
	voters := generation.IDs(in.voters())
	if !slices.Contains(voters, c.self.ID) {
		return Vote{}
	}

	// Raft often does not notify a server of its removal, so the leader's configuration takes precedence.
	query, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if current, ok := c.askLeaderForVoters(query); ok {
		voters = current
	}
	if !slices.Contains(voters, c.self.ID) {
		return Vote{}
	}

	var others []member.Node
	for _, m := range c.View().Members {
		if m.ID != c.self.ID && slices.Contains(voters, m.ID) {
			others = append(others, m.Node)
		}
	}
	probed := c.probeEach(ctx, others)
	probed[c.self.ID] = protocol.Alive

	members := c.View().Members
	if !protocol.VoteNeeded(members, probed, c.SessionValid()) {
		return Vote{}
	}
	silent, decisive := protocol.ExplainVote(members, probed)
	return Vote{Silent: silent, Decisive: decisive}
}

// onVoters replies with the voters, or with an empty list if this node does not know them.
func (c *Cluster) onVoters(m remote.Message) {
	c.serveAs(m, func(context.Context) ([]byte, error) {
		voters, _ := c.Voters()
		return json.Marshal(voters)
	}, func(wire.LeaderReply) ([]byte, error) { return []byte("[]"), nil })
}

// AllowsLossy reports whether the cluster would currently keep running after a failure
// that leaves fewer than half of its voters. The result is true if the store
// records that all members allow it. AllowsLossy
// returns an error if it cannot read the store.
func (c *Cluster) AllowsLossy(ctx context.Context) (bool, error) {
	if c.cfg.Arbiter == nil {
		return false, nil
	}
	row, err := c.readRow(ctx)
	return row.Lossy, err
}

// Simulated converts t for use in a simulated partition.
func Simulated(t Timing) partition.Timing {
	t = t.WithDefaults()
	shardsMove := sessionTiming(t).ExpireAfter()
	return partition.Timing{
		Election: 2 * t.Heartbeat, SessionEnds: t.SessionTTL, ShardsMove: shardsMove, Downed: shardsMove + t.StableAfter,
		Hopeless: 2 * t.Heartbeat, GiveUp: t.LostAfter, Patience: t.Patience,
		Lease: session.Outlast(max(0, t.Lease)),
	}
}
