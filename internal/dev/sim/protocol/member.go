package protocol

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// This file runs the machines of a member, as internal/cluster/member.go does. Bugs are planted in
// the events that a machine gets and in how its effects are carried out.

// part runs one machine.
type part[M machine.Machine] struct {
	p     *proc
	m     M
	raft  *raft       // that the machine is about; nil for the present one
	lead  *leadership // whose machine it is
	over  func() bool // nothing that concerns the machine happens any more
	after func()      // runs after each step
	next  time.Time   // the next tick

	todo []machine.Effect    // in order
	done int                 // of todo
	busy bool                // with them
	feed func(machine.Event) // is step
}

func newPart[M machine.Machine](p *proc, m M) *part[M] {
	x := &part[M]{p: p, m: m, over: func() bool { return p.ended != "" }, after: func() {}}
	x.feed = x.step
	return x
}

// facts returns what the machines may know, in memory that the next call overwrites.
func (p *proc) facts() *machine.Facts {
	f := &p.told
	f.Now = p.clock()
	f.Leader, f.Leads, f.Yields, f.Last = p.known.node, p.lead != nil, false, p.last
	f.Awake, f.Woke, f.Left, f.Own = f.Now, p.woke, 0, own{p}
	if p.asleep > 0 && !p.w.bug.FrozenCounts {
		f.Awake = p.awake()
	}
	if f.Now.Before(p.until) {
		f.Left = p.until.Sub(f.Now)
	}

	if p.rep != nil {
		f.Table, f.Applied = p.rep.t, p.rep.applied
		if all := p.rep.members(); len(all) > 0 { // else those of the last generation stay
			f.Members = all
		}
	}

	if f.Leads {
		f.Leader, f.Yields = p.self, p.lead.m.Yields()
	}
	f.Raft = nil
	if p.raft != nil && !p.raft.stopped && !p.promised {
		f.Raft = p.raft
	}
	return f
}

func (x *part[M]) facts() *machine.Facts {
	f := x.p.facts()
	if x.raft != nil {
		f.Raft = x.raft
	}
	return f
}

// step passes an event to the machine.
func (x *part[M]) step(e machine.Event) {
	if x.over() {
		return
	}
	effects, next := machine.Step(x.m, x.facts(), e)
	x.todo = append(x.todo, effects...)
	if !x.busy {
		x.drain()
	}
	if !x.over() {
		x.after()
		x.tickAt(next)
	}
}

// tickAt gives the machine its next tick.
func (x *part[M]) tickAt(next time.Time) {
	if !x.next.IsZero() && !next.Before(x.next) {
		return // the time is set again then
	}
	x.next = next
	x.p.timer(next.Sub(x.p.clock())+us, x)
}

// run gives the machine a tick, unless it was due earlier.
func (x *part[M]) run() {
	if !x.next.IsZero() && !x.p.clock().Before(x.next) {
		x.next = time.Time{}
		x.step(machine.Tick{})
	}
}

// drain carries out the effects in order. Now and then it is late, like a goroutine that waits
// for a processor or for a place in raft's queue.
func (x *part[M]) drain() {
	x.busy = true
	for x.done < len(x.todo) {
		if !x.p.w.punctual && x.p.w.oneIn(1000) {
			x.p.after(x.p.w.between(0, time.Second), x.drain)
			return
		}
		e := x.todo[x.done]
		x.todo[x.done] = nil
		x.done++
		if !x.over() {
			x.p.carryOut(x.lead, e, x.feed)
		}
	}
	x.todo, x.done = x.todo[:0], 0
	x.busy = false
}

// stepPart passes an event to a part of this node.
func (p *proc) stepPart(to machine.Part, e machine.Event) {
	switch to {
	case machine.OfProcess:
		p.detector.step(e)
	case machine.WithoutSession:
		p.recovery.step(e)
	case machine.OfGeneration:
		if p.session != nil {
			p.session.step(e)
		}
	case machine.OfTerm:
		if p.lead != nil {
			p.lead.step(e)
		}
	}
}

// carryOut carries out an effect, and passes its answer on.
func (p *proc) carryOut(l *leadership, e machine.Effect, answer func(machine.Event)) {
	if to, event := machine.Passed(e); event != nil {
		p.stepPart(to, event)
		return
	}
	switch e := e.(type) {
	case machine.Fault:
		p.w.oracle.violate("machine", "%s: %s", p.self.ID, e.Text)

	// The session of this node
	case machine.Ask:
		p.askRenewal(e)
	case machine.Await:
		done := false
		end := func(ok bool) {
			if !done {
				done = true
				answer(machine.Done{Ref: e.Ref, OK: ok})
			}
		}
		p.rep.awaitIndex(e.Index, p.w.timing.TTL, func() { end(true) })
		p.after(p.w.timing.TTL+us, func() { end(false) })
	case machine.Gone:
		p.onGone()

	// Members that may be dead
	case machine.ProbeNode:
		p.probe(e.Node, e.Within, func(x machine.Evidence) { answer(machine.Probed{Ref: e.Ref, Evidence: x, Proof: "refused"}) })
	case machine.AskPlatform:
		p.askPlatform(e.Nodes, func(stopped []member.Node) { answer(machine.Stopped{Ref: e.Ref, Nodes: stopped}) })
	case machine.Tell:
		p.ask(e.To, p.gen, kindSuspect, probeTimeout, func(q *proc, reply func(any)) {
			q.suspect(e.Dead)
			reply(nil)
		}, func(_ any, err error) { answer(machine.Done{Ref: e.Ref, OK: err == nil}) })
	case machine.AskWitness:
		p.askWitness(e, func(confirms bool) { answer(machine.Testified{Ref: e.Ref, Confirms: confirms}) })
	case machine.Noticed:
		if e.News == machine.Death {
			p.w.oracle.checkCrashed(p, e.ID)
		}
	case machine.Stand:
		if p.raft != nil && !p.raft.stopped {
			p.raft.stand(true)
		}

	// This node without a session
	case machine.AskRoll:
		p.askRoll(e, l == nil && !e.Promise, answer)
	case machine.ReadClaim:
		p.readRow(func(row generation.Row, err error) {
			if l == nil && p.w.bug.OwnVoters && p.raft != nil {
				row.Voters, row.Next, row.Changing = p.raft.voterNodes(), nil, false
			}
			switch {
			case l != nil:
			case p.w.bug.HastySurvivor:
				row.Lease /= 2
			}
			if l != nil && row.Generation > p.newest {
				p.newest, p.sawNewest = row.Generation, p.w.now
			}
			if l == nil && err != nil {
				p.lastBlind = p.awake()
			}
			answer(machine.ClaimRead{Ref: e.Ref, Row: row, OK: err == nil})
		})
	case machine.Retire:
		p.promise()
		answer(machine.Done{Ref: e.Ref, OK: true})
	case machine.Follow:
		p.followTo(e.Step)
		answer(machine.Done{Ref: e.Ref, OK: true})
	case machine.Form:
		p.claim(e)
	case machine.Hint:
		p.heardOfLeader(e.Leader, e.Term)
	case machine.Judged:
		p.action = e.Action
		p.w.note("%s in generation %d: %s: %s", p.self.ID, p.gen, e.Action, e.Reason)
	case machine.End:
		p.endFor(e)
	case machine.Removed:
		p.stop("has left")

	default:
		if l != nil {
			l.carryOut(e)
		}
	}
}

// carryOut carries out an effect that only a leader has.
func (l *leadership) carryOut(e machine.Effect) {
	p := l.p
	switch e := e.(type) {
	// The sessions of the members
	case machine.Commit:
		if !l.isOver() {
			l.commit(e)
		}
	case machine.Answer:
		l.answer(e, false)
	case machine.Confirm:
		for _, a := range e.Answers {
			if l.isOver() { // by now the server may have told a successor when it confirmed last
				a.Reply = machine.Reply{NotLeader: true}
			}
			l.answer(a, true)
		}
		if e.New {
			l.decideSoon()
		}
	case machine.AskFloor:
		l.askFloor(e)
	case machine.Paused:
		p.w.note("%s was late by %v and counts silence afresh", p.self.ID, e.For)
	case machine.Decided:
		p.w.note("%s: %s: %s", p.self.ID, e.What, e.Reason)
		for _, v := range e.About {
			p.w.onMoment("judged", p, v.ID)
		}

	// The members, the voters and the claim
	case machine.Advanced:
		p.w.note("%s: %s is %s", p.self.ID, e.ID, e.To)
	case machine.Change:
		if !l.isOver() {
			l.change(e)
		}
	case machine.Transfer:
		l.transfer(e)
	case machine.SwapClaim:
		l.swapClaim(e)
	case machine.Written:
		e.From.(func(machine.Outcome))(e.Outcome) //nolint:errcheck,forcetypeassert // who steps the machine sets it
	}
}

// beginFailureDetector starts the machine about members that may be dead.
func (p *proc) beginFailureDetector() {
	t := p.w.timing
	p.detector = newPart(p, machine.NewFailureDetector(machine.FailureDetectorRules{Self: p.self.ID, Session: t.TTL, Election: 2 * t.heartbeat, Rank: t.hint, Platform: p.w.platform, TrustRefusals: p.w.trustsRefusals()}, p.clock()))
	p.pledges = machine.NewPledges(p.self.ID, t.TTL)
	p.after(us, func() { p.detector.step(machine.Tick{}) })
}

// beginRecovery starts the machine of a node without a session.
func (p *proc) beginRecovery() {
	t := p.w.timing
	p.recovery = newPart(p, machine.NewRecovery(machine.RecoveryRules{
		Self: p.self, Session: t.TTL, Election: 2 * t.heartbeat, Heartbeat: t.heartbeat, Lease: p.lasts, Timeouts: p.w.timeouts,
		Strategy: p.w.strategy, Store: !p.w.storeless,
		AgreesToLossy: !p.w.storeless && !p.requiresHalf,
	}))
	p.recovery.after = func() {
		if p.hasSession() {
			p.lastValid = p.awake()
		}
	}
	p.after(p.w.between(0, 50*ms), func() { p.recovery.step(machine.Tick{}) })
}

// beginSession starts the session of a life.
func (p *proc) beginSession() {
	p.until, p.asked = time.Time{}, nil
	life, before := p.life, time.Time{}
	x := newPart(p, machine.NewSession(p.self.ID, p.own, p.w.timing.Timing, p.clock()))
	x.raft = p.raft
	x.over = func() bool { return p.life != life || p.ended != "" || p.promised }
	x.after = func() {
		if until := x.m.Until(); until != before {
			before = until
			p.extendSession(until)
		}
	}
	p.session = x
	p.after(us, func() { x.step(machine.Tick{}) })
}

// renew gives a reason to renew the session now.
func (p *proc) renew() { p.stepPart(machine.OfGeneration, machine.Renew{}) }

// extendSession extends the session to the given time.
func (p *proc) extendSession(until time.Time) {
	if p.exit.closed {
		return
	}
	held := p.hasSession()
	p.w.oracle.onSessionExtended(p, p.sentAt(until.Add(-p.w.timing.TTL)))
	if p.w.bug.LeaseFromAnswer {
		until = p.clock().Add(p.w.timing.TTL)
	}
	p.until = until
	if !held && p.hasSession() {
		p.w.traceEvent("session", string(p.self.ID), p.gen, 1)
		p.work()
	}
}

// sending is when a renewal was sent: on the node's clock, and by true time.
type sending struct {
	at       time.Time
	trueTime time.Duration
}

// sentAt returns the true time of the renewal that was sent at a time of the node's clock, 0 for none.
func (p *proc) sentAt(t time.Time) time.Duration {
	for _, s := range slices.Backward(p.asked) {
		if s.at.Equal(t) {
			return s.trueTime
		}
	}
	return 0
}

// renewing is the question of a member that renews its session.
type renewing struct {
	request
	machine.Ask
	session *part[*machine.Session]
	renewal machine.Renewal
	sent    sending
	back    renewed
}

func (p *proc) askRenewal(e machine.Ask) {
	r := p.w.stock.renewings.get()
	r.Ask, r.session, r.sent = e, p.session, sending{p.clock(), p.w.now}
	p.asked = append(p.asked, r.sent)
	if e.To.ID != p.self.ID {
		p.w.onMoment("renews", p, "")
	}
	r.renewal = machine.Renewal{
		ID: p.self.ID, Generation: p.gen, Applied: p.rep.t.Index, RaftIndex: p.raft.lastIndex(), Lease: p.lasts, Lossy: !p.requiresHalf,
		Unreachable: p.detector.m.Unreachable(e.To.ID),
	}
	within := p.w.timing.TTL
	if p.w.bug.LateIsLost {
		within = r.session.m.ReplyTimeout()
	}
	p.send(&r.request, r, e.To, p.gen, kindRenew, within)
}

func (r *renewing) serve(q *proc) {
	if q.lead == nil {
		replyIn(&r.request, &r.back, renewed{Reply: machine.Reply{NotLeader: true}, leader: q.known})
		return
	}
	e := machine.Requested{Renewal: r.renewal, From: r}
	if q.w.bug.OldVoter {
		e.Lease = q.lasts
	}
	q.lead.step(e)
}

func (r *renewing) done(reply any, err error) {
	p, session := r.p, r.session
	if session.over() {
		return
	}
	v, ok := reply.(*renewed)
	switch {
	case err != nil || !ok:
		p.suspectAfterError(r.To, err)
		if p.known.node == r.To {
			p.known.node, p.last = member.Node{}, r.To
		}
		session.step(machine.Answered{Ref: r.Ref, Lost: true})
		return
	case v.NotLeader && v.leader.node.ID != "" && v.leader.node.ID != p.self.ID:
		p.learnLeader(v.leader)
	case v.OK && p.w.bug.LongHeir:
		p.own.Lease.Heard(r.sent.at, v.Lease)
	}

	if p.w.bug.ExpireUnseen {
		v.Expired = 0
	}
	before := session.m.Until()
	session.step(machine.Answered{Ref: r.Ref, Reply: v.Reply})
	p.w.oracle.checkSessionStart(p, r.sent.at, before, session.m.Until())
}

// learnLeader records who leads, and reports whether that is new.
func (p *proc) learnLeader(h leaderHint) bool {
	if !machine.IsNews(p.known.node, p.known.term, h.node, h.term) {
		return false
	}
	p.known = h
	return true
}

// renewed is the answer to a renewal.
type renewed struct {
	machine.Reply
	leader leaderHint
}

func (l *leadership) answer(a machine.Answer, confirms bool) {
	to := a.From.(*renewing) //nolint:errcheck,forcetypeassert // serve sets it
	if confirms && a.OK {
		l.p.w.oracle.onConfirmed(l.p, to.sent.trueTime)
	}
	replyIn(&to.request, &to.back, renewed{Reply: a.Reply, leader: leaderHint{l.p.known.node, l.p.known.term}})
}

func (l *leadership) commit(e machine.Commit) {
	if e.Cmd == nil && l.p.w.bug.NoQuorum {
		l.p.after(us, func() { l.step(machine.Committed{Ref: e.Ref, Outcome: machine.Applied}) })
		return
	}
	ends := endsSession(e.Cmd)
	l.p.w.oracle.checkSessionEnded(l, ends)
	if ends != "" && l.p.w.bug.HeardTooLate { // the machine is told that the command failed
		l.p.after(l.p.w.between(0, time.Second), func() { l.submit(e, func(machine.Event) {}) })
		l.step(machine.Committed{Ref: e.Ref, Outcome: machine.Failed})
		return
	}
	l.submit(e, l.feed)
}

// submit proposes a command, and answers with its outcome.
func (l *leadership) submit(e machine.Commit, answer func(machine.Event)) {
	l.r.propose(e.Cmd, nil, func(x *entry, err error) {
		outcome := machine.Applied
		switch {
		case err == nil && x.result == nil:
		case err == nil, errors.Is(err, errTransfer):
			outcome = machine.Failed
		default:
			outcome = machine.Unknown
		}
		if ends := endsSession(e.Cmd); ends != "" && err == nil {
			l.p.w.onMoment("expired", l.p, ends)
		}
		answer(machine.Committed{Ref: e.Ref, Outcome: outcome})
		if e.Cmd != nil {
			l.decideSoon()
		}
	})
}
