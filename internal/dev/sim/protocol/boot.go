package protocol

import (
	"net/netip"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// bootState is what a node in no cluster knows.
type bootState struct {
	obs     bootstrap.Observations
	busy    bool
	through []member.Node // whom it joined through
	cause   bootstrap.Cause
}

// newProc starts a process at a host.
func (w *world) newProc(sl *slot, h *host, version string) *proc {
	w.started++
	w.stats.Starts++
	id := member.NodeID(string(rune('a'+sl.i)) + string(rune('0'+sl.starts%10)) + string(rune('0'+sl.starts/10)))
	sl.starts++
	p := &proc{w: w, h: h, slot: sl, looked: -1, self: member.Node{ID: id, Addr: h.addr}}
	p.m = member.Member{Node: p.self, Status: member.Joining, Zone: h.zone, AppVersion: version, Types: w.types(version)}
	p.takeRole()
	p.old = w.upgrading && version == "1.0.0"
	p.requiresHalf = w.minority == stops || (w.minority == updated && version == "1.0.0")
	switch {
	case p.old || w.bug.NoLease || w.storeless:
	case w.retiming && version != "1.0.0":
		p.lasts = w.lease / 2
	default:
		p.lasts = w.lease
	}

	p.ppm = w.drawRate()
	p.second = 1e6 / float64(1e6+p.ppm)
	p.offset = w.between(0, 1000*time.Hour)
	p.beginFailureDetector()
	p.beginRecovery()
	h.p, h.gone = p, false
	w.procs = append(w.procs, p)
	w.note("%s starts at %s, version %s, clock %+d ppm", id, h.addr, version, p.ppm)
	w.onMoment("started", p, "")
	p.every(w.look, func() bool { p.bootstrap(); return true })
	return p
}

// contacting is the question to a management server.
type contacting struct {
	request
	back bootstrap.Answer
}

func (c *contacting) serve(q *proc) {
	a := bootstrap.Answer{Point: q.h.point, Node: q.self.ID, Management: q.h.management, Cluster: "sim"}
	if q.gen != 0 && q.ended == "" {
		if _, ok := q.status(); ok {
			a.Generation, a.Seeds = q.gen, q.rep.seeds()
		}
	}
	replyIn(&c.request, &c.back, a)
}

func (c *contacting) done(reply any, _ error) {
	a, ok := reply.(*bootstrap.Answer)
	if !ok {
		return
	}
	obs := &c.p.boot.obs
	i, found := slices.BinarySearchFunc(obs.Answers, a.Point.IP, func(have bootstrap.Answer, ip netip.Addr) int { return have.Point.IP.Compare(ip) })
	if !found {
		obs.Answers = slices.Insert(obs.Answers, i, bootstrap.Answer{})
	}
	a.At = c.p.clock()
	obs.Answers[i] = *a
}

// bootstrap runs one round of discovery for a node that is not in a cluster.
func (p *proc) bootstrap() {
	if p.gen != 0 || p.ended != "" || p.boot.busy {
		return
	}

	b := &p.boot
	points := make([]bootstrap.ContactPoint, 0, maxHosts)
	for _, h := range p.w.hosts {
		if h.isDiscovered() {
			points = append(points, h.point)
			c := p.w.stock.contactings.get()
			p.send(&c.request, c, member.Node{Addr: h.addr}, 0, kindContact, 400*ms)
		}
	}
	if !slices.Equal(points, b.obs.Points) {
		b.obs.Points, b.obs.ChangedAt = slices.Clone(points), p.clock()
	}
	// Measure how long the row stays unchanged in every round, so that the wait for the lease has already
	// started when this node decides to form a cluster.
	p.readRow(func(row generation.Row, err error) {
		if err != nil {
			p.silence.Failed()
		}
		if err == nil && p.gen == 0 {
			p.silence.Saw(row, p.clock())
			p.watch.Saw(row, p.clock())
			if left, ok := p.leaseLeft(row); ok && left > 0 && left < p.w.look+100*ms {
				p.after(left+ms, p.bootstrap) // not a round later
			}
			b.obs.Earlier, b.obs.Overdue = p.newcomer(row).Earlier()
			if p.old || p.w.bug.AlwaysFirst { // a release without leases may wait for ever, and nothing can change that
				b.obs.Earlier = false
				_, b.obs.Overdue = machine.Newcomer{Self: p.self, Row: row}.Earlier()
			}
		}
	})

	// The requests above complete later, so this decision uses the results of earlier rounds.
	self := bootstrap.Self{Node: p.self, Cluster: "sim", Host: p.h.point.Host, Port: managementPort}
	d := bootstrap.Decide(p.clock(), self, p.w.bootSettings, b.obs)
	if d.Cause != b.cause {
		b.cause = d.Cause
		p.w.note("%s: %s: %s", p.self.ID, d.Action, d.Reason)
	}

	switch d.Action {
	case bootstrap.KeepProbing:
	case bootstrap.Join:
		b.busy = true
		p.join(d.Addrs)
	case bootstrap.Form:
		b.busy = true
		p.form()
	}
}

type joined struct {
	ok     bool
	gen    uint64
	leader leaderHint
}

// join asks the nodes at the addresses, and whom they name, one after the other.
func (p *proc) join(addrs []string) {
	i := 0
	var next func()
	var askOne func(n member.Node, left int)
	next = func() {
		if p.gen != 0 || i >= len(addrs) {
			p.boot.busy = false
			return
		}
		i++
		askOne(member.Node{Addr: addrs[i-1]}, machine.JoinRedirects)
	}
	askOne = func(n member.Node, left int) {
		me := p.m
		p.ask(n, 0, kindJoin, 2*time.Second, func(q *proc, reply func(any)) { q.onJoin(me, reply) }, func(a any, err error) {
			v, ok := a.(joined)
			switch {
			case err != nil || !ok || p.gen != 0 || p.ended != "":
				next()
			case v.ok:
				p.boot.busy = false
				p.boot.through = []member.Node{v.leader.node}
				p.w.note("%s has joined generation %d through %s", p.self.ID, v.gen, v.leader.node.ID)
				p.begin(v.gen, false)
				p.known = v.leader
				p.renew()
			case v.leader.node.ID != "" && left > 0:
				askOne(v.leader.node, left-1)
			default:
				next()
			}
		})
	}
	next()
}

// onJoin accepts a node when this one leads, else names the leader.
func (p *proc) onJoin(m member.Member, reply func(any)) {
	l := p.lead
	if l == nil {
		reply(joined{leader: p.known})
		return
	}

	yes := joined{ok: true, gen: p.gen, leader: leaderHint{p.self, l.term}}
	switch what, have := machine.Admits(p.rep.members(), m.Node); what {
	case machine.Admitted:
		reply(yes)
		return
	case machine.BeingRemoved:
		reply(joined{})
		return
	case machine.ProveFirst:
		p.suspect(have.Node) // the node asks again
		reply(joined{})
		return
	case machine.Admit:
	}

	l.propose(table.Join{Member: m}, func(e *entry, err error) {
		if err != nil || e.result != nil {
			reply(joined{})
			return
		}
		p.w.note("%s accepts %s into generation %d", p.self.ID, m.ID, p.gen)
		reply(yes)
		l.decideSoon()
		p.w.onMoment("accepted", p, m.ID)
	})
}

// form claims the next generation when the one before is over.
func (p *proc) form() {
	if p.w.storeless {
		p.formWithoutStore()
		return
	}
	give := func() { p.boot.busy = false; p.boot.obs.ChangedAt = p.clock() }
	p.readRow(func(row generation.Row, err error) {
		if err != nil || p.gen != 0 || p.ended != "" {
			give()
			return
		}
		n := p.newcomer(row)
		if n.Leased && 0 <= n.Left && n.Left < probeTimeout {
			p.after(n.Left+ms, p.form) // the lease ends before silent voters are known to be silent
			return
		}
		if n.Decide() != machine.ProbeVoters {
			p.formAs(n)
			return
		}

		all := row.Registered()
		n.Voters = map[member.NodeID]machine.Evidence{}
		for _, v := range all {
			p.probe(v, probeTimeout, func(e machine.Evidence) {
				if e == machine.Silent && p.w.bug.NoProof {
					e = machine.ProvedDead
				}
				e = e.Weigh(p.w.trustsRefusals())
				if e == machine.Refuses {
					p.w.oracle.checkBelievedDead(p, v.ID)
				}

				p.askPlatform([]member.Node{v}, func(stopped []member.Node) {
					if len(stopped) > 0 {
						e = machine.ProvedDead
					}
					n.Voters[v.ID] = e
					if len(n.Voters) == len(all) {
						p.formAs(n)
					}
				})
			})
		}
	})
}

// newcomer returns what this node, which is in no cluster, knows about the row.
func (p *proc) newcomer(row generation.Row) machine.Newcomer {
	n := machine.Newcomer{Self: p.self, Row: row}
	n.Left, n.Leased = p.leaseLeft(row)
	n.Quiet = p.silence.Confirmed(row, p.clock(), generation.QuietAfter(p.w.timing.TTL, p.w.timing.heartbeat))
	return n
}

// formAs does what a newcomer decides that knows enough.
func (p *proc) formAs(n machine.Newcomer) {
	switch what := n.Decide(); {
	case p.gen != 0 || p.ended != "":
	case what == machine.Resume:
		p.startNewGeneration(n, n.Row, time.Time{})
	case what == machine.ClaimNext:
		if n.Voters == nil && n.Held() {
			p.w.note("%s: nobody has touched the row for longer than the lease of %v", p.self.ID, n.Row.Lease)
			p.w.stats.Lapsed++
		}
		p.claimNew(n, p.successor(n.Row), 1, p.clock())
	case what == machine.VotersRefuse:
		p.silence.Accuse()
		p.boot.busy = false
	default:
		p.boot.busy = false // it asks again at the next round
	}
}

// leaseLeft returns how long leaders of the row's generation may still confirm sessions,
// and false when the row does not tell.
func (p *proc) leaseLeft(row generation.Row) (time.Duration, bool) {
	switch {
	case p.old || p.w.bug.NoLease:
		return 0, false
	case p.w.bug.ShortWatch:
		row.Lease = row.Lease * 3 / 4
	case p.w.bug.NoDriftWatch:
		row.Lease = row.Lease * 1000 / 1041
	}
	return p.watch.Left(row, p.clock())
}

// claimNew swaps the row for a generation that begins anew. Its lease counts from
// the first try, which may be the one that was made.
func (p *proc) claimNew(n machine.Newcomer, next generation.Row, tries int, first time.Time) {
	if p.w.bug.LastTry {
		first = p.clock()
	}
	p.swapRow(n.Row.Version, next, func(got generation.Row, swapped bool, err error) {
		switch {
		case p.gen != 0 || p.ended != "":
		case err != nil && tries < machine.ClaimTries:
			p.after(machine.ClaimPause, func() { p.claimNew(n, next, tries+1, first) })
		case err != nil, !machine.Claimed(p.self, next, got, swapped):
			p.boot.busy = false
			p.boot.obs.ChangedAt = p.clock()
		default:
			p.startNewGeneration(n, next, first)
		}
	})
}

// startNewGeneration starts a generation from scratch. claimed is the time when its claim was first sent, or zero if
// unknown.
func (p *proc) startNewGeneration(n machine.Newcomer, row generation.Row, claimed time.Time) {
	p.w.note("%s forms generation %d anew", p.self.ID, row.Generation)
	p.w.oracle.onSuccession(p, true)
	p.boot.busy = false
	p.begin(row.Generation, true)
	types := map[string]int{}
	for _, t := range p.m.Types {
		types[t.Name] = t.Shards
	}

	p.own.First = table.Form{
		Generation: p.gen, Settings: map[string]string{"sim": "1"}, Types: types, Member: p.m,
		Held: n.Held() && !p.w.bug.NoLossyWait,
	}
	if !claimed.IsZero() {
		p.own.Lease.Touched(claimed, row.Lease)
	}
	p.raft.stand(true)
	p.w.onMoment("formed", p, "")
}

// successor is the row that this node claims.
func (p *proc) successor(row generation.Row) generation.Row {
	next := row.SuccessorAt(p.self, p.clock())
	next.Lease, next.Lossy = p.lasts, !p.requiresHalf
	return next
}

// exitState is how far a node has left.
type exitState struct {
	leaving, exiting, last, closed bool
	since                          time.Time // when it started to leave
}

// leave begins to leave in order.
func (p *proc) leave() {
	if p.exit.leaving || p.isDead {
		return
	}
	p.exit.leaving, p.exit.since = true, p.clock()
	p.w.note("%s leaves", p.self.ID)
	began := p.w.now
	looked, resumed := began, began
	var look func()
	look = func() {
		// A pause can outlast the healing of the other faults.
		if p.w.now-looked > time.Second {
			resumed = p.w.now
		}
		looked = p.w.now

		switch {
		case p.ended != "":
			return
		case p.gen == 0:
			p.stop("was told to leave before it was in a cluster")
			return
		case p.w.healed && p.w.now-max(resumed, p.w.healedAt) > leaveWithin:
			p.w.oracle.violate("I8", "%s has not left within %v although all is well", p.self.ID, leaveWithin)
			return
		case p.w.now-began > leaveBudget:
			p.stop("has not left in time")
			return
		}
		p.advanceExit()
		p.after(100*ms, look)
	}
	look()
}

// advanceExit takes the next step of leaving.
func (p *proc) advanceExit() {
	if !p.exit.leaving || p.ended != "" {
		return
	}
	if p.exit.closed && !p.exit.last && machine.Abandoned(p.facts()) {
		p.stop("nobody is left to remove it")
		return
	}

	switch machine.Leaves(p.rep.t, p.self.ID) {
	case machine.HasLeft:
		if p.exit.exiting {
			p.stop("has left")
		}
	case machine.Stays:
		p.tellLeader(nil, member.Leaving)
	case machine.ShardsStay:
		for s := range p.w.shards {
			if row, _ := p.rep.rows.at(s); row.Owner == p.self.ID && row.State != placement.Unassigned {
				if a := p.acts[s]; a != nil {
					a.drop()
				}
				p.release(s, row.Epoch)
			}
		}
	case machine.OwnsNothing:
		p.exit.exiting = true
		p.tellLeader(nil, member.Exiting)
	case machine.Exits:
		p.renew()
		if p.lead != nil && machine.Last(p.rep.members(), p.self.ID) && !p.exit.last {
			p.closeGeneration()
		}
	case machine.BetweenTables, machine.ShardsMove:
	}
}

// closeGeneration records for the next generation that no members remain.
func (p *proc) closeGeneration() {
	p.exit.last = true
	p.dropAll()
	if p.w.storeless {
		p.stop("was the last to leave")
		return
	}
	p.lead.ended, p.exit.closed, p.until = true, true, time.Time{} // whatever the store says, nobody is served any more
	p.lead.step(machine.Close{From: func(o machine.Outcome) {
		if o != machine.Unknown { // there may be a newer generation already
			p.stop("was the last to leave")
		}
		p.exit.last = false
	}})
}
