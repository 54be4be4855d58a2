package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// This file executes the effects of protocol.Leader that concern the claim, the
// voters and the leadership.

// swapClaim replaces the claim row if it is unchanged, and reports whether it
// did.
func (l *leadership) swapClaim(ctx context.Context, e protocol.SwapClaim) bool {
	sctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, swapped, err := l.c.cfg.Arbiter.SwapClaim(sctx, e.Old, e.Next.Claim())
	if err == nil && !swapped {
		err = errors.New("cluster: the claim changed meanwhile")
	}
	l.logClaimError(ctx, err)
	return err == nil
}

// logClaimError logs an error of the claim row, if there is one.
func (l *leadership) logClaimError(ctx context.Context, err error) {
	if err != nil {
		l.log.DebugContext(ctx, "claim was not updated", slog.String("error", err.Error()))
	}
}

// stepName returns the name of a configuration change in logs.
func stepName(k voters.Kind) string {
	switch k {
	case voters.Add:
		return "non-voter added"
	case voters.Promote:
		return "voter added"
	case voters.Remove:
		return "server removed"
	case voters.None, voters.Wait, voters.Transfer: // not changes of the configuration
	}
	return "none"
}

// changeVoters changes raft's configuration by one server, and reports whether it did.
func (l *leadership) changeVoters(ctx context.Context, step voters.Step) bool {
	if l.raft.CurrentTerm() != l.term {
		return false // the claim may show another change by now
	}
	id, addr := raft.ServerID(step.Node.ID), raftnet.Address(step.Node)
	var err error
	switch step.Kind {
	case voters.Add:
		err = l.raft.AddNonvoter(id, addr, 0, raftnet.Timeout).Error()
	case voters.Promote:
		err = l.raft.AddVoter(id, addr, 0, raftnet.Timeout).Error()
	case voters.Remove:
		err = l.raft.RemoveServer(id, 0, raftnet.Timeout).Error()
	case voters.None, voters.Wait, voters.Transfer: // not changes of the configuration
	}
	if err != nil {
		l.logVoterChange(ctx, stepName(step.Kind), step.Node, err)
	}
	return err == nil
}

// transfer hands the leadership over to another voter. During the transfer nothing is
// committed and no session is confirmed; raft aborts it after one election timeout.
func (l *leadership) transfer(to member.Node) error {
	if err := l.raft.LeadershipTransferToServer(raft.ServerID(to.ID), raftnet.Address(to)).Error(); err != nil {
		return fmt.Errorf("cluster: hand the leadership over to %s: %w", to, err)
	}
	return nil
}

// executeTransfer executes a transfer requested by protocol.Leader and reports whether
// it succeeded.
func (l *leadership) executeTransfer(ctx context.Context, e protocol.Transfer) bool {
	err := l.transfer(e.To)
	l.logVoterChange(ctx, "leadership handed over", e.To, err, slog.String("why", e.Why))
	return err == nil
}

// logVoterChange logs a configuration change or a transfer, or its failure.
func (l *leadership) logVoterChange(ctx context.Context, what string, n member.Node, err error, more ...slog.Attr) {
	about := append([]slog.Attr{slog.String("step", what), slog.String("member", n.String())}, more...)
	if err != nil {
		l.log.LogAttrs(ctx, l.commitErrorLevel(err), "voter change failed", append(about, slog.String("error", err.Error()))...)
		return
	}
	l.log.LogAttrs(ctx, slog.LevelInfo, "voters changed", about...)
}

// stepDown transfers the leadership to a member that can revoke this node's session.
func (l *leadership) stepDown(ctx context.Context, why string) bool {
	to, ok := l.successor()
	err := errors.New("cluster: no other voter has renewed its session lately")
	if ok {
		err = l.transfer(to)
	}
	if err != nil {
		l.log.WarnContext(ctx, "leadership was not handed over", slog.String("why", why), slog.String("error", err.Error()))
		return false
	}
	l.log.InfoContext(ctx, "leadership handed over", slog.String("why", why))
	return true
}

// successor returns the voter that is best suited to lead. Raft itself would choose the voter with
// the longest log, and waste time if that one cannot be reached.
func (l *leadership) successor() (to member.Node, ok bool) {
	l.read(func(f *protocol.Facts) { to, ok = l.machine.Successor(f) })
	return to, ok
}

// closeGeneration removes all voters from the claim row, so that the next generation need
// not wait for this one's sessions. It first invalidates this node's session,
// which is the last one. It returns false if this node is no longer the leader.
func (l *leadership) closeGeneration(ctx context.Context) (bool, error) {
	l.c.session.end()
	done := make(chan protocol.Outcome, 1)
	l.step(protocol.Close{From: done})
	switch awaitWritten(ctx, done) {
	case protocol.Applied:
		return true, nil
	case protocol.Failed:
		return true, fmt.Errorf("%w: another generation was claimed", ErrSuperseded)
	case protocol.Unknown:
	}
	if ctx.Err() != nil {
		return true, fmt.Errorf("cluster: remove the last voter from the claim: %w", ctx.Err())
	}
	return false, nil
}

var _ protocol.Raft = (*instance)(nil)

// Servers implements protocol.Raft.
func (in *instance) Servers() []voters.Server {
	if in.raft == nil {
		return nil
	}
	servers, _ := in.servers()
	return servers
}

// ServersSince implements protocol.Raft.
func (in *instance) ServersSince() uint64 {
	_, index, err := in.configurationAt(in.raft.LastIndex())
	if err != nil {
		return 0
	}
	return index
}

// Committed implements protocol.Raft.
func (in *instance) Committed() uint64 { return in.raft.CommitIndex() }

// Term implements protocol.Raft.
func (in *instance) Term() uint64 { return in.raft.CurrentTerm() }

// Standing implements protocol.Raft.
func (in *instance) Standing() (stands, elected bool) {
	s := in.raft.State()
	return s == raft.Candidate, s == raft.Leader
}

// Contact implements protocol.Raft.
func (in *instance) Contact() time.Time { return in.raft.LastContact() }
