package cluster

import (
	"context"
	"errors"
	"log/slog"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// This file passes renewals to protocol.Leader, the leader's state machine, and
// sends its replies.

// renew passes a member's renewal to the state machine.
func (l *leadership) renew(req wire.Renew, reply func(wire.LeaderReply)) {
	if req.Load != nil {
		l.read(func(f *protocol.Facts) {
			if _, ok := f.Table.Member(req.ID); ok {
				l.reports[req.ID] = *req.Load
			}
		})
	}
	l.step(protocol.Requested{From: reply, Renewal: protocol.Renewal{
		ID: req.ID, Generation: req.Generation, Applied: req.Applied, RaftIndex: req.RaftIndex,
		Unreachable: req.Unreachable, Lease: req.Lease, Lossy: req.Lossy, MoveTimeout: req.MoveTimeout,
	}})
}

// step passes an event to the state machine. After the term it also sends the
// replies.
func (l *leadership) step(e protocol.Event) {
	l.part.step(e)
	if l.finished.Load() {
		l.sendAnswers()
	}
}

// finish closes the state machine's term. No further effects of the term will be
// executed.
func (l *leadership) finish() {
	l.finished.Store(true)
	l.step(protocol.TermOver{})
}

// sendAnswers sends the replies that remain at the end of the term.
func (l *leadership) sendAnswers() {
	pending, _ := l.takeEffects()
	for _, e := range pending {
		switch e := e.(type) {
		case protocol.Answer:
			l.replyToRenewal(e)
		case protocol.Confirm:
			l.replyNotLeader(e.Answers)
		case protocol.Written:
			l.onClaimWritten(e)
		case protocol.Dissolved:
			l.c.checkRecovery()
		}
	}
}

// afterStep wakes the planner if a reply may have changed the known state of the
// members.
func (l *leadership) afterStep(e protocol.Event) (unlocked func()) {
	switch e.(type) {
	case protocol.FloorHeard, protocol.Done:
		return l.planNow
	}
	return nil
}

// confirmRenewals confirms renewals if this node is still in its term.
func (l *leadership) confirmRenewals(e protocol.Confirm) {
	if !l.in.transport.Confirm(l.term, func() {
		for _, a := range e.Answers {
			l.replyToRenewal(a)
		}
	}) {
		l.replyNotLeader(e.Answers)
	}
	if e.New {
		l.planNow()
	}
}

// submitEntry proposes a command, or an empty entry if cmd is nil. It returns a function that
// waits for the result.
func (l *leadership) submitEntry(cmd table.Command) func() error {
	if cmd == nil {
		return l.raft.Barrier(raftnet.Timeout).Error
	}
	wait := l.submit(cmd)
	return func() error {
		_, err := wait()
		return err
	}
}

// commitOutcome converts the error of a command to its outcome.
func (l *leadership) commitOutcome(ctx context.Context, cmd table.Command, err error) protocol.Outcome {
	if err == nil {
		return protocol.Applied
	}
	if cmd != nil && !errors.Is(err, table.ErrUnknownMember) {
		l.log.Log(ctx, l.commitErrorLevel(err), "decision was not committed", slog.String("error", err.Error()))
	}
	if l.leadershipLost(err) {
		return protocol.Unknown
	}
	return protocol.Failed
}

// replyNotLeader notifies members that this node is no longer the leader.
func (l *leadership) replyNotLeader(to []protocol.Answer) {
	for _, a := range to {
		l.replyToRenewal(protocol.Answer{From: a.From, Reply: protocol.Reply{NotLeader: true}})
	}
}

// replyToRenewal sends the reply to a renewal.
func (l *leadership) replyToRenewal(a protocol.Answer) {
	reply := a.From.(func(wire.LeaderReply)) //nolint:errcheck,forcetypeassert // renew sets it
	switch {
	case a.NotLeader:
		reply(l.redirectReply())
	case a.OK:
		reply(wire.LeaderReply{OK: true, Generation: l.in.generation, Term: l.term, ExpireIndex: a.Expired, LeaseLeft: a.Lease})
	default:
		reply(wire.LeaderReply{Refusal: a.Refusal, Gone: a.Gone})
	}
}

// onClaimWritten passes the outcome to awaitWritten.
func (l *leadership) onClaimWritten(w protocol.Written) {
	w.From.(chan protocol.Outcome) <- w.Outcome //nolint:errcheck,forcetypeassert // awaitWritten's callers set it
}

// logDecision logs a decision and records it for operators.
func (l *leadership) logDecision(ctx context.Context, d protocol.Decided) {
	about := make([]member.Node, len(d.About))
	for i, v := range d.About {
		about[i] = v.Node
	}
	attrs := []slog.Attr{slog.String("verdict", string(d.What)), slog.String("reason", d.Reason)}
	if len(d.About) == 1 {
		attrs = append(attrs, slog.String("member", d.About[0].String()), slog.Duration("silent", d.About[0].Silent), slog.Int("shards", d.About[0].Owned))
	}

	// The cases that return are only logged, and do not appear in the operators' list of decisions.
	switch d.What {
	case protocol.Downed: // an earlier decision says why
		l.log.LogAttrs(ctx, slog.LevelWarn, "member is downed", attrs...)
		return
	case protocol.Spared:
		l.log.LogAttrs(ctx, slog.LevelInfo, "member can be reached again and is not downed", attrs...)
		return
	case protocol.Stay:
		l.log.LogAttrs(ctx, slog.LevelWarn, "members that cannot reach each other are not downed", append(attrs, slog.String("pairs", d.Pairs))...)
	case protocol.WillDown:
		l.log.LogAttrs(ctx, slog.LevelWarn, "session revoked: the member will be downed", append(attrs, slog.String("pairs", d.Pairs))...)
	case protocol.MoveStuck:
		l.log.LogAttrs(ctx, slog.LevelWarn, "session revoked: a shard move is stuck", attrs...)
		return
	case protocol.Revoked:
		l.log.LogAttrs(ctx, slog.LevelWarn, "revoked session expired", attrs...)
		return
	case protocol.Postponed:
		l.log.LogAttrs(ctx, slog.LevelWarn, "expiry of silent sessions is postponed", attrs...)
		return
	case protocol.SessionOver:
		l.log.LogAttrs(ctx, slog.LevelInfo, "session expired", attrs...)
	case protocol.Dead:
		l.log.LogAttrs(ctx, slog.LevelInfo, "member is dead", attrs...)
	default:
		l.log.LogAttrs(ctx, slog.LevelWarn, "split-brain resolver decided", attrs...)
	}
	l.c.decisions.record(string(d.What), d.Reason, about...)
}

// redirectReply returns a reply that identifies the known leader.
func (l *leadership) redirectReply() wire.LeaderReply {
	h := l.c.replica.Leader()
	return wire.LeaderReply{NotLeader: true, Leader: h.Node, Term: h.Term, Generation: l.in.generation}
}
