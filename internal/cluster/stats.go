package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// Stats holds statistics for display. Do not base decisions on them.
type Stats struct {
	// SessionLeft is how long this node may still execute entities without a renewal;
	// negative when it may not.
	SessionLeft time.Duration
	// Leads is the same as [Cluster.Leads]. Votes means that this node is a raft
	// server.
	Leads, Votes bool
	// Term, LastIndex, CommitIndex and AppliedIndex of raft, 0 on a node that does not
	// vote.
	Term, LastIndex, CommitIndex, AppliedIndex uint64
	// LeaderSilent is how long ago a follower last heard from raft's leader.
	LeaderSilent time.Duration
}

// Stats returns the current statistics.
func (c *Cluster) Stats() Stats {
	s := Stats{SessionLeft: time.Until(c.SessionEnds()), Leads: c.Leads()}
	r := c.raftNode()
	if r == nil {
		return s
	}
	s.Votes = true
	s.Term, s.LastIndex, s.CommitIndex, s.AppliedIndex = r.CurrentTerm(), r.LastIndex(), r.CommitIndex(), r.AppliedIndex()
	if last := r.LastContact(); r.State() != raft.Leader && !last.IsZero() {
		s.LeaderSilent = time.Since(last)
	}
	return s
}
