package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/replica"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// leadership is one term of this node as leader. All its decisions take effect through commits in
// that term. Raft's reports of who leads only start and stop it.
type leadership struct {
	*part[*protocol.Leader]
	raft       *raft.Raft
	log        *slog.Logger
	term       uint64
	finished   atomic.Bool // the state machine's term has finished; see finish
	planWakeup wait.Signal // wakes the planner

	joinPermit chan struct{} // held while a node is accepted whose check depends on the other members

	pushing atomic.Int64 // members that pushTo keeps up to date

	// The replica's lock guards the rest.
	mix     versionMix
	loads   placement.Loads                        // measured by members
	reports map[member.NodeID]placement.LoadReport // load reports that are not in loads yet
	pulls   map[placement.Pull]time.Time           // when each request expires
	pulled  map[placement.Key]pulledShard
}

func newLeadership(c *Cluster, in *instance, term uint64) *leadership {
	now := time.Now()
	var silent []member.NodeID
	c.recovery.read(func(*protocol.Facts) { silent = c.recovery.machine.Silent(in.generation, now) })
	rule := voters.For(c.cfg.Strategy)
	rule.Max = c.cfg.MaxVoters

	l := &leadership{
		part: newPart(c, protocol.NewLeader(protocol.Rules{
			Self: c.self.ID, Generation: in.genState, Sessions: sessionTiming(c.cfg.Timing), LostAfter: c.cfg.Timing.LostAfter,
			MoveTimeout: c.cfg.MoveTimeout, Strategy: c.cfg.Strategy, Voters: rule, Store: c.cfg.Arbiter != nil,
		}, now, silent...)),
		raft: in.raft, term: term,
		log:        c.log.With(slog.Uint64("generation", in.generation), slog.Uint64("term", term)),
		planWakeup: wait.NewSignal(),
		joinPermit: make(chan struct{}, 1),
		pulls:      map[placement.Pull]time.Time{},
		pulled:     map[placement.Key]pulledShard{},
		reports:    map[member.NodeID]placement.LoadReport{},
	}
	l.in, l.lead, l.after = in, l, l.afterStep
	l.ticksOnChange = true // most decisions follow from the table
	return l
}

// run acts as the leader until ctx is done.
func (l *leadership) run(ctx context.Context) {
	// Wait until the entries of earlier terms are applied, so that decisions are based on the complete table.
	if err := raftnet.AwaitApplied(ctx, l.raft); err != nil {
		l.log.InfoContext(ctx, "leadership lost before it began", slog.String("error", err.Error()))
		return
	}
	if l.raft.CurrentTerm() != l.term {
		return // leadership was lost and won again: another leadership handles it
	}

	l.c.replica.SetLeader(l.c.self, l.term)
	if !l.ensureFormed(ctx) {
		return
	}
	l.log.InfoContext(ctx, "leading")
	if ctx.Err() != nil {
		return // this node may have left its generation
	}

	// From here on, the handlers pass requests to this leadership instead of redirecting them.
	l.c.leading.Store(l)
	defer func() {
		l.c.leading.CompareAndSwap(l, nil)
		l.finish()
		l.log.InfoContext(ctx, "no longer leading")
	}()

	l.c.renewWith(l.c.self.ID)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { l.part.run(ctx) })
	wg.Go(func() { l.pushAll(ctx) })
	l.c.detector.step(protocol.Elected{})
	(&planner{leadership: l}).run(ctx)
}

// ensureFormed commits the table's first command if it is missing, and reports whether the table
// has one.
func (l *leadership) ensureFormed(ctx context.Context) bool {
	var first table.Command
	l.c.replica.Read(func(t *table.Table) { first = l.in.genState.Begin(t) })
	if first == nil {
		return true
	}
	_, err := l.commit(first)
	if err != nil && ctx.Err() == nil {
		l.log.ErrorContext(ctx, "the generation could not be formed", slog.String("error", err.Error()))
		l.c.endMembership(fmt.Errorf("cluster: form generation: %w", err))
	}
	return err == nil
}

// commit proposes a command and returns the resulting change.
func (l *leadership) commit(cmd table.Command) (table.Delta, error) { return l.submit(cmd)() }

// submit proposes a command and returns a function that waits for the result, so that
// many commands can be in flight.
func (l *leadership) submit(cmd table.Command) func() (table.Delta, error) {
	raw, err := wire.EncodeCommand(cmd)
	if err != nil {
		return func() (table.Delta, error) { return table.Delta{}, err }
	}
	f := l.raft.Apply(raw, raftnet.Timeout)
	return func() (table.Delta, error) {
		if err := f.Error(); err != nil {
			return table.Delta{}, fmt.Errorf("cluster: commit %T: %w", cmd, err)
		}
		res, ok := f.Response().(*replica.Result)
		if !ok {
			return table.Delta{}, fmt.Errorf("cluster: commit %T: unexpected response %T", cmd, f.Response())
		}
		return res.Take()
	}
}

// planNow wakes the placement planner.
func (l *leadership) planNow() { l.planWakeup.Notify() }

// commitErrorLevel returns the log level for a failed commit. A change of leader is part of every rolling update, and
// the next leader repeats the work.
func (l *leadership) commitErrorLevel(err error) slog.Level {
	if l.leadershipLost(err) || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

// leadershipLost reports whether a command failed because this node leads no more. The command may
// be committed all the same.
func (l *leadership) leadershipLost(err error) bool {
	return errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrRaftShutdown)
}

// onStatusAdvanced logs that a member has reached its next status, and forgets the load of a removed one.
func (l *leadership) onStatusAdvanced(ctx context.Context, e protocol.Advanced) {
	l.log.InfoContext(ctx, "member changed", slog.String("member", e.String()), slog.String("from", e.Status.String()), slog.String("status", e.To.String()))
	if e.To == member.Removed {
		l.c.replica.Read(func(*table.Table) { l.loads.Forget(e.ID) })
	}
}

// commitProposal commits the status change or shard releases that a member requests for
// itself.
func (l *leadership) commitProposal(ctx context.Context, p wire.Propose) wire.LeaderReply {
	if p.Generation != l.in.generation {
		return wire.LeaderReply{Refusal: fmt.Sprintf("the request is for generation %d, and this leader's is %d", p.Generation, l.in.generation)}
	}

	var refused protocol.Refused
	var changes bool
	l.c.replica.Read(func(t *table.Table) {
		refused, changes = protocol.Request{ID: p.ID, Releases: p.Ops, Status: p.Status}.Check(t)
	})
	if refused != (protocol.Refused{}) {
		return wire.LeaderReply{Refusal: refused.Why, Gone: refused.Gone, Final: refused.Final}
	}

	if len(p.Ops) > 0 {
		if _, err := l.commit(table.Place{Ops: l.withAssignments(p.Ops, time.Now())}); err != nil {
			return wire.LeaderReply{NotLeader: l.leadershipLost(err), Refusal: err.Error()}
		}
	}

	if changes {
		m, _ := l.c.View().Find(p.ID)
		if _, err := l.commit(table.SetStatus{ID: p.ID, Status: p.Status}); err != nil {
			return wire.LeaderReply{NotLeader: l.leadershipLost(err), Refusal: err.Error()}
		}
		l.log.InfoContext(ctx, "member changed", slog.String("member", m.String()), slog.String("from", m.Status.String()), slog.String("status", p.Status.String()))
	}

	l.planNow()
	return wire.LeaderReply{OK: true}
}
