package cluster

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// promise is the final state of a retired Raft server. Survivors use promises to
// finish a generation.
type promise struct {
	in     *instance
	log    generation.Log
	voters []member.Node // of its configuration
}

// newRecovery returns the state machine that decides how this node continues when its session is not
// renewed.
func (c *Cluster) newRecovery() *protocol.Recovery {
	t := c.cfg.Timing
	return protocol.NewRecovery(protocol.RecoveryRules{
		Self: c.self, Session: t.SessionTTL, Election: electionTime(t), Heartbeat: t.Heartbeat, Lease: c.leaseDuration(),
		Timeouts: generation.Patience{Lost: t.LostAfter, Hopeless: 2 * t.Heartbeat, Behind: t.SessionTTL + t.StableAfter},
		Strategy: c.cfg.Strategy, Store: c.cfg.Arbiter != nil,
		AgreesToLossy: c.cfg.agreesToLossy(),
	})
}

// checkRecovery makes this node check its session and the quorum now.
func (c *Cluster) checkRecovery() { c.recovery.step(protocol.Tick{}) }

// readClaim reads the claim row, for a leader or for a node without a session.
func (c *Cluster) readClaim(ctx context.Context, l *leadership, e protocol.ReadClaim) protocol.Event {
	row, err := c.readRow(ctx)
	if err == nil {
		c.claimReadFailed.Store(false)
		return protocol.ClaimRead{Ref: e.Ref, Row: row, OK: true}
	}
	if l != nil {
		l.logClaimError(ctx, err)
	} else if !c.claimReadFailed.Swap(true) {
		c.log.WarnContext(ctx, "claim was not read", slog.String("error", err.Error()))
	}
	return protocol.ClaimRead{Ref: e.Ref, Why: err.Error()}
}

// endError returns the error with which a membership ends.
func endError(e protocol.End) error {
	switch e.Why {
	case protocol.Superseded:
		return fmt.Errorf("%w: %s", ErrSuperseded, e.Reason)
	case protocol.WasDissolved:
		return fmt.Errorf("%w: %s", ErrDissolved, e.Reason)
	case protocol.WasDowned:
		return fmt.Errorf("%w: %s", ErrDowned, e.Reason)
	case protocol.LostQuorum:
	}
	return fmt.Errorf("%w: %s", ErrLostQuorum, e.Reason)
}

// ownNode exposes this node's state to protocol.Recovery. The caller holds the
// replica's lock.
type ownNode struct {
	c *Cluster
	f *protocol.Facts
}

var _ protocol.Own = ownNode{}

// Joined implements protocol.Own.
func (o ownNode) Joined() (g uint64, leaving bool) {
	c := o.c
	leaving = c.exiting.Load()
	if c.Err() != nil || (leaving && (c.session.ended.Load() || protocol.Leaves(o.f.Table, c.self.ID) == protocol.HasLeft)) {
		return 0, leaving
	}
	return c.generation.Load(), leaving
}

// Leaving implements protocol.Own.
func (o ownNode) Leaving() bool { return o.c.leaving.Load() }

// Refusing implements protocol.Own.
func (o ownNode) Refusing() []member.NodeID { return o.c.detector.machine.Refusing() }

// Dissolved implements protocol.Own.
func (o ownNode) Dissolved() string { return o.f.Table.Dissolved }

// Answer implements protocol.Own.
func (o ownNode) Answer() generation.Answer { return o.c.rollAnswer(o.f.Table, o.c.self.ID) }

// QuorumLost implements protocol.Own.
func (o ownNode) QuorumLost() bool { return o.c.detector.machine.QuorumLost(o.f) }

// Voters implements protocol.Own.
func (o ownNode) Voters() []member.Node {
	if in := o.c.instance(); in != nil {
		return in.voters()
	}
	if p := o.c.promised; p != nil {
		return p.voters
	}
	return nil
}

// CommittedVoters implements protocol.Own.
func (o ownNode) CommittedVoters() ([]member.Node, uint64) {
	in := o.c.instance()
	if in == nil {
		if o.c.promised == nil {
			return nil, 0
		}
		in = o.c.promised.in
	}
	servers, index, err := in.configurationAt(in.raft.CommitIndex())
	if err != nil {
		return nil, 0
	}
	return protocol.Voting(servers), index
}
