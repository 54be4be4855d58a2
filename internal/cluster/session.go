package cluster

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// ownSession is this node's session: its time-bounded right to execute entities. This node counts
// the time from when it sent the renewal, on the monotonic clock. The leader counts from when the
// renewal arrived, so the session ends here before the leader reassigns the shards.
type ownSession struct {
	ended  atomic.Bool // for good
	latest atomic.Pointer[generationSession]
}

// generationSession is the session in one generation. Each generation gets a new
// one, so late replies to old renewals have no effect.
type generationSession struct {
	*part[*protocol.Session] // nil before this node's raft server runs
	base                     time.Time
	until                    atomic.Int64 // nanoseconds after base; 0 before the first renewal
	held                     bool         // as logged last; the replica's lock guards it
}

// begin starts the session of a raft server, or none if in is nil.
func (s *ownSession) begin(c *Cluster, in *instance) *generationSession {
	g := &generationSession{base: time.Now()}
	if in != nil {
		g.part = newPart(c, protocol.NewSession(c.self.ID, in.genState, sessionTiming(c.cfg.Timing), g.base))
		g.in, g.after = in, g.afterStep
	}
	s.latest.Store(g)
	return g
}

// afterStep publishes until when the session is valid, and logs a change.
func (g *generationSession) afterStep(protocol.Event) (unlocked func()) {
	if until := g.machine.Until(); !until.IsZero() {
		g.until.Store(int64(until.Sub(g.base)))
	}
	valid := g.timeLeft() > 0 && !g.c.session.ended.Load()
	if valid == g.held {
		return nil
	}
	g.held = valid
	return func() {
		g.c.log.Info("session changed", slog.Bool("held", valid), slog.Uint64("generation", g.in.generation))
	}
}

func (g *generationSession) timeLeft() time.Duration {
	return max(0, time.Duration(g.until.Load())-time.Since(g.base))
}

// step passes an event to the current generation's state machine.
func (s *ownSession) step(e protocol.Event) {
	if g := s.latest.Load(); g.part != nil {
		g.step(e)
	}
}

// valid reports whether this node may execute entities now.
func (s *ownSession) valid() bool { return s.timeLeft() > 0 }

// timeLeft returns how long the session stays valid without a renewal.
func (s *ownSession) timeLeft() time.Duration {
	if s.ended.Load() {
		return 0
	}
	return s.latest.Load().timeLeft()
}

// expiry returns when the session expires.
func (s *ownSession) expiry() time.Time {
	g := s.latest.Load()
	if s.ended.Load() {
		return g.base
	}
	return g.base.Add(time.Duration(g.until.Load()))
}

// end permanently invalidates the session.
func (s *ownSession) end() { s.ended.Store(true) }

// renewWith triggers a renewal when the leader is known.
func (c *Cluster) renewWith(leader member.NodeID) { c.session.step(protocol.LeaderKnown{ID: leader}) }

// renewNow triggers a renewal.
func (c *Cluster) renewNow() { c.session.step(protocol.Renew{}) }

// renewIfCatchingUp renews immediately on a future voter, because the renewal
// reports its log position to the leader. Until this node votes, the cluster
// tolerates one fewer failure.
func (c *Cluster) renewIfCatchingUp() {
	if in := c.instance(); in != nil && protocol.CatchingUp(in.Servers(), c.self.ID) {
		c.renewNow()
	}
}

// endRemoved terminates the membership after the leader has removed this node.
// Removal is expected after leaving, and an error otherwise.
func (c *Cluster) endRemoved() {
	if s, ok := c.Status(); c.exiting.Load() && (!ok || s == member.Exiting || s == member.Leaving) {
		c.session.end()
		c.markRemoved()
		return
	}
	c.endMembership(ErrDowned)
}

// askRenewal sends one renewal and returns the reply.
func (c *Cluster) askRenewal(ctx context.Context, in *instance, e protocol.Ask) protocol.Event {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.SessionTTL)
	defer cancel()
	req := wire.Renew{
		ID: c.self.ID, Generation: in.generation, Applied: c.replica.Index(), RaftIndex: in.raft.LastIndex(), Unreachable: c.Unreachable(),
		Load: c.load.Swap(nil), Reads: tableFormat, Lease: c.leaseDuration(), Lossy: c.cfg.agreesToLossy(), MoveTimeout: c.cfg.MoveTimeout,
	}
	if c.cfg.MoveExtension != nil {
		req.MoveTimeout += c.cfg.MoveExtension()
	}

	reply, err := c.sendRenewal(ctx, in, e.To, req)
	if err != nil {
		c.log.DebugContext(ctx, "session renewal failed", slog.String("error", err.Error()))
		return protocol.Answered{Ref: e.Ref, Lost: true}
	}
	if reply.NotLeader {
		c.learnLeader(reply)
	}
	return protocol.Answered{Ref: e.Ref, Reply: protocol.Reply{OK: reply.OK, Gone: reply.Gone, NotLeader: reply.NotLeader, Expired: reply.ExpireIndex, Lease: reply.LeaseLeft}}
}

// sendRenewal sends a renewal to the leader, which may be this node.
func (c *Cluster) sendRenewal(ctx context.Context, in *instance, to member.Node, req wire.Renew) (wire.LeaderReply, error) {
	if l := c.leading.Load(); to.ID == c.self.ID {
		if l == nil || l.in != in {
			return wire.LeaderReply{NotLeader: true}, nil
		}
		answered := make(chan wire.LeaderReply, 1)
		l.renew(req, func(r wire.LeaderReply) { answered <- r })
		select {
		case reply := <-answered:
			return reply, nil
		case <-ctx.Done():
			return wire.LeaderReply{}, ctx.Err()
		}
	}

	payload, err := wire.EncodeRenew(req)
	if err != nil {
		return wire.LeaderReply{}, err
	}
	raw, err := c.askMember(ctx, to, serviceRenew, payload)
	if err != nil {
		return wire.LeaderReply{}, err
	}
	return wire.DecodeLeaderReply(raw)
}

// learnLeader records the leader that a redirect names.
func (c *Cluster) learnLeader(reply wire.LeaderReply) {
	if reply.Leader.ID != "" && reply.Leader.ID != c.self.ID && reply.Generation == c.generation.Load() && reply.Term <= math.MaxInt64 {
		c.replica.SetLeader(reply.Leader, reply.Term)
	}
}
