package protocol

import (
	"errors"
	"math"
	"strings"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// This file carries out what a node without a session does, as cluster/{survive,roll,succeed}.go
// do.

func (p *proc) endFor(e machine.End) {
	switch {
	case e.Why != machine.WasDissolved && p.w.bug.NeverGivesUp:
	default:
		p.stop(e.Reason)
	}
}

// askRoll asks a node for its state or for a promise. If withEvidence is set, a missing reply can cause a query of
// the platform.
func (p *proc) askRoll(e machine.AskRoll, withEvidence bool, step func(machine.Event)) {
	if withEvidence {
		p.absentees.OnCall(e.To, p.clock())
	}

	asker, g, known := p.self.ID, p.gen, p.detector.m.Proved()
	p.ask(e.To, 0, kindRoll, machine.RollTimeout, func(q *proc, reply func(any)) {
		if q.ended != "" {
			return
		}
		q.detector.step(machine.Reported{By: asker, Dead: known})
		if g > q.gen { // a newer generation announces itself
			q.stepPart(machine.OfGeneration, machine.Suspend{Newer: g})
			q.recovery.step(machine.Tick{})
		}
		if e.Promise && q.gen == g && machine.Promises(q.facts().Own, q.hasSession()) {
			q.promise()
			q.recovery.step(machine.Tick{})
		}
		reply(q.rollAnswer(asker))
	}, func(a any, err error) {
		if v, ok := a.(generation.Answer); ok && err == nil {
			p.absentees.OnReply(e.To)
			p.detector.step(machine.Reported{By: v.Node.ID, Dead: v.Dead})
			step(machine.RollAnswered{Ref: e.Ref, Answer: v})
			return
		}

		p.probe(e.To, probeTimeout, func(x machine.Evidence) {
			if x == machine.Silent && p.w.bug.NoProof {
				x = machine.ProvedDead
			} else if w := x.Weigh(p.w.trustsRefusals()); w == machine.ProvedDead || w == machine.Refuses {
				p.w.oracle.checkBelievedDead(p, e.To.ID)
			}
			p.detector.step(machine.Missed{Node: e.To, Evidence: x, Proof: "refused"})

			var absent []member.Node
			if withEvidence {
				absent = p.absentees.OnMiss(e.To, p.clock(), len(p.told.Members))
			}
			p.askPlatform(absent, func(stopped []member.Node) {
				p.detector.step(machine.Stopped{Nodes: stopped})
				step(machine.RollAnswered{Ref: e.Ref})
			})
		})
	})
}

// rollAnswer returns the node's reply to a roll call from asker.
func (p *proc) rollAnswer(asker member.NodeID) generation.Answer {
	a := generation.Answer{
		Node: p.self, Generation: p.gen, Served: p.hasSession(), Leader: p.known.node, Term: p.known.term,
		Promised: p.promised, Dead: p.detector.m.Proved(), Leaving: p.exit.leaving && !p.w.bug.LeaverClaims,
	}
	if p.rep != nil && p.raft != nil {
		members := p.rep.members()
		if len(members) == 0 { // the table of a new generation has not arrived yet
			members = p.told.Members
		}
		a.Knows = machine.Knows(members, asker)
		a.Log = p.raft.position()
		heard := p.raft.heardBefore(math.MaxUint64)
		if p.raft.role == leading {
			heard = p.clock()
		}
		a.Heard = !heard.IsZero()
		if a.Heard {
			a.Age = p.clock().Sub(heard)
		}
	}
	return a
}

// own is what the machine asks its node. It is a part of the facts, and as old as they are.
type own struct{ p *proc }

// Joined implements machine.Own.
func (o own) Joined() (g uint64, leaving bool) {
	e := o.p.exit
	if e.exiting && o.p.rep != nil && (e.closed || machine.Leaves(o.p.rep.t, o.p.self.ID) == machine.HasLeft) {
		return 0, true
	}
	return o.p.gen, e.exiting
}

// Leaving implements machine.Own.
func (o own) Leaving() bool { return o.p.exit.leaving && !o.p.w.bug.LeaverClaims }

// Refusing implements machine.Own.
func (o own) Refusing() []member.NodeID { return o.p.detector.m.Refusing() }

// Dissolved implements machine.Own.
func (o own) Dissolved() string { return o.p.rep.t.Dissolved }

// Answer implements machine.Own.
func (o own) Answer() generation.Answer { return o.p.rollAnswer(o.p.self.ID) }

// QuorumLost implements machine.Own.
func (o own) QuorumLost() bool { return o.p.detector.m.QuorumLost(&o.p.told) }

// Voters implements machine.Own.
func (o own) Voters() []member.Node { return o.p.raft.voterNodes() }

// CommittedVoters implements machine.Own.
func (o own) CommittedVoters() ([]member.Node, uint64) {
	if r := o.p.raft; r.cfgIndex <= r.commit {
		return r.voterNodes(), r.cfgIndex
	}
	return nil, 0
}

// promise never takes part in this generation again. The session runs out by itself.
func (p *proc) promise() {
	if p.promised || p.ended != "" || p.raft == nil {
		return
	}
	if !p.w.bug.BrokenPromise {
		p.raft.shutdown()
	}
	p.promised = true
	p.w.note("%s promises never to serve generation %d again: %+v", p.self.ID, p.gen, p.raft.position())
	p.w.oracle.onPromised(p)
	p.w.onMoment("promised", p, "")
}

// followTo goes over to a newer generation.
func (p *proc) followTo(d generation.Step) {
	if p.gen >= d.Generation {
		return // it follows that generation already
	}
	p.w.note("%s follows %s into generation %d", p.self.ID, d.Leader.ID, d.Generation)
	p.begin(d.Generation, false)
	p.known = leaderHint{d.Leader, d.Term}
	p.renew()
}

// claim makes the claim of the next generation and begins it.
func (p *proc) claim(e machine.Form) {
	life := p.life
	p.w.oracle.checkClaim(p, e.First)
	if p.w.storeless {
		p.after(0, func() {
			if p.life == life && p.ended == "" {
				p.succeedWithoutStore(e)
			}
		})
		return
	}

	if p.w.bug.LastTry {
		e.First = p.clock()
	}
	p.swapRow(e.Old, e.Next, func(got generation.Row, swapped bool, err error) {
		outcome, why := machine.Failed, ""
		switch {
		case p.life != life || p.ended != "":
			return
		case err != nil:
			outcome, why, p.lastBlind = machine.Unknown, err.Error(), p.awake()
		case machine.Claimed(p.self, e.Next, got, swapped):
			outcome = machine.Applied
			p.formSuccessor(e)
		}
		p.recovery.step(machine.Formed{Ref: e.Ref, Outcome: outcome, Why: why})
	})
}

// formSuccessor forms the next generation from the own table and the whole log.
func (p *proc) formSuccessor(e machine.Form) {
	g := e.Next.Generation
	t, err := table.FromSnapshot(p.rep.t.Snapshot())
	if err != nil {
		p.w.oracle.violate("table", "%s cannot copy its table: %v", p.self.ID, err)
		return
	}

	if !p.w.bug.StateOnly {
		for i := t.Index + 1; i <= p.raft.lastIndex(); i++ {
			if c := p.raft.log[i-1].cmd; c != nil {
				_, _ = t.Apply(i, c) // a refusal leaves the table as it is
			}
		}
	}

	p.w.note("%s forms generation %d (lossy %v) from %+v", p.self.ID, g, e.Lossy, p.raft.position())
	p.w.oracle.onSuccession(p, e.Lossy)
	if strings.Contains(e.Reason, "renewed the lease") {
		p.w.stats.Lapsed++
	}
	if !e.Held {
		p.w.oracle.checkFloor(p, e.Floor)
	}

	claim := e
	claim.Lossy = e.Lossy && !p.w.bug.KeepAfterLossy
	first := table.Recover{Generation: g, Table: machine.MarkPredecessor(t.Snapshot(), claim, !p.w.storeless), Held: e.Held}
	if p.w.bug.NoLossyWait {
		first.Held, first.Table.Held = false, false
	}
	p.begin(g, true)
	p.own.First, p.own.Absent = first, e.Absent
	if !p.w.bug.NoSuccessorFloor {
		p.own.Floor = e.Floor
	}
	if !p.w.storeless {
		p.own.Lease.Touched(e.First, e.Next.Lease)
	}
	p.raft.stand(true)
	p.w.onMoment("formed", p, "")
}

func (w *world) sessionTiming() session.Timing { return w.timing.Timing }

var errStore = errors.New("store unavailable")
