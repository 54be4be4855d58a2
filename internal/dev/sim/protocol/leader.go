package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

const (
	tick        = 50 * ms
	moveTimeout = 6 * time.Second
)

// leadership is one term of a node as the leader.
type leadership struct {
	*part[*machine.Leader]
	r    *raft
	term uint64

	placing    bool
	planned    uint64 // index of the table that was planned for last
	plannedFor uint64 // who was suspended then
	pushes     map[machine.Membership]*pushTo
	followed   []member.Member // the members that followers are of
	followers  []*pushTo
	poked      bool
	free       bool // this leader has written a row that promises no lease
	ended      bool // dissolved, or about to be
	writing    bool // it waits for the store to replace the row
}

// startLeading is called when the first entry of the server's term is
// committed.
func (p *proc) startLeading(r *raft) {
	if p.raft != r || p.ended != "" || p.lead != nil {
		return
	}
	p.heardOfLeader(p.self, r.term)
	first := p.own.Begin(p.rep.t)
	if first == nil {
		p.becomeLeader(r)
		return
	}
	term := r.term
	r.propose(first, nil, func(e *entry, err error) {
		if err == nil && e.result == nil && r.term == term && r.role == leading {
			p.becomeLeader(r)
		}
	})
}

func (p *proc) becomeLeader(r *raft) {
	now := p.clock()
	p.w.countRuleChange(p)
	rules := machine.Rules{
		Self: p.self.ID, Generation: p.own, Sessions: p.w.sessionTiming(), LostAfter: p.w.timeouts.Lost,
		Strategy: p.w.strategy, Voters: p.rule(), Store: !p.w.storeless, MoveTimeout: moveTimeout,
	}
	if p.w.bug.LeavingDowns {
		rules.LostAfter = 0
	}

	silent := p.recovery.m.Silent(p.gen, now)
	l := &leadership{part: newPart(p, machine.NewLeader(rules, now, silent...)), r: r, term: r.term, pushes: map[machine.Membership]*pushTo{}}
	l.raft, l.lead = r, l
	l.over = func() bool { return false } // it answers for as long as the process lives
	p.lead = l
	if p.w.bug.BlindSuccessor {
		p.own.Lease.Touched(now, p.own.Lasts)
	}

	p.w.note("%s leads generation %d in term %d", p.self.ID, p.gen, r.term)
	p.w.onMoment("leading", p, "")
	l.step(machine.Tick{})
	p.detector.step(machine.Elected{})
	l.loop(tick, l.decide)
	l.loop(time.Second, func() { l.pushAll(true) })
	p.stepPart(machine.OfGeneration, machine.LeaderKnown{ID: p.self.ID})
}

func (p *proc) stopLeading(r *raft) {
	if l := p.lead; l != nil && l.r == r {
		p.lead = nil
		if !l.writing { // else the answer of the store comes first
			l.step(machine.TermOver{})
		}
		p.w.note("%s leads no longer", p.self.ID)
	}
}

func (l *leadership) loop(d time.Duration, f func()) {
	var next func()
	next = func() {
		if !l.isOver() && !l.p.isDead {
			f()
			l.p.after(d, next)
		}
	}
	l.p.after(us, next)
}

// isOver reports whether this leadership term has finished.
func (l *leadership) isOver() bool { return l.p.lead != l }

// decideSoon looks again soon, once for many reasons.
func (l *leadership) decideSoon() {
	if l.poked || l.isOver() {
		return
	}
	l.poked = true
	l.p.after(200*us, func() {
		l.poked = false
		if !l.isOver() {
			l.place()
			l.pushAll(false)
		}
	})
}

func (l *leadership) propose(c table.Command, done func(*entry, error)) { l.r.propose(c, nil, done) }

// decide is the leader's look at everything but sessions.
func (l *leadership) decide() {
	l.place()
	l.pushAll(false)
}

// place commits what the placement coordinator wants.
func (l *leadership) place() {
	if l.placing || l.isOver() || l.ended || l.p.rep.t.Dissolved != "" {
		return
	}
	p := l.p
	now := p.clock()
	var mask uint64
	suspended := l.m.Suspended(p.rep.t, now)
	for _, id := range suspended {
		mask |= 1 << slices.IndexFunc(p.rep.members(), func(m member.Member) bool { return m.ID == id })
	}
	if l.planned == p.rep.t.Index && l.plannedFor == mask+1 {
		return // nothing has changed
	}

	l.planned, l.plannedFor = p.rep.t.Index, mask+1
	plan := placement.Plan(placement.Input{
		Table: p.rep.t.Shards, Members: p.rep.members(), Suspended: func(id member.NodeID) bool { return slices.Contains(suspended, id) },
	}, placement.Policy{MaxMoves: 3})
	if len(plan.Ops) == 0 {
		return
	}

	l.placing = true
	l.propose(table.Place{Ops: plan.Ops}, func(e *entry, err error) {
		l.placing = false
		if err == nil && e.places {
			p.w.onMoment("placed", p, e.placed)
		}
		l.decideSoon()
	})
}

// commitProposal commits what a member asks for itself.
func (l *leadership) commitProposal(id member.NodeID, ops []placement.Op, to member.Status, reply func(any)) {
	refused, changes := machine.Request{ID: id, Releases: ops, Status: to}.Check(l.p.rep.t)
	if refused != (machine.Refused{}) || (len(ops) == 0 && !changes) {
		reply(renewed{Reply: machine.Reply{OK: refused.Why == "", Gone: refused.Gone, Refusal: refused.Why}})
		return
	}

	var c table.Command = table.SetStatus{ID: id, Status: to}
	if len(ops) > 0 {
		c = table.Place{Ops: ops}
	}
	l.propose(c, func(_ *entry, err error) {
		reply(renewed{Reply: machine.Reply{OK: err == nil, NotLeader: err != nil}})
		if err == nil && len(ops) > 0 {
			l.p.w.onMoment("released", l.p, id)
		}
		l.decideSoon()
	})
}
