package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

const (
	probeTimeout = 500 * ms
	askTimeout   = time.Second
)

// proc is one process: the shell that drives the protocol's pure packages, on
// its own clock.
type proc struct {
	w    *world
	h    *host
	slot *slot
	self member.Node
	m    member.Member

	ppm    int64         // how much faster than true time its clock runs
	second float64       // the true length of its second
	offset time.Duration // of its clock
	shows  time.Time     // what its clock showed at the moment looked
	looked time.Duration // negative before the first look

	takenForCrashed bool // although it is running

	isDead bool
	paused bool
	inbox  []task
	ended  string // why it stopped by itself

	// The cluster that it is in; a life is one generation.
	gen          uint64
	life         int
	rep          *replica
	raft         *raft
	lead         *leadership
	known        leaderHint
	old          bool          // it runs a release that knows of no lease
	requiresHalf bool          // it sets RequireHalf
	lasts        time.Duration // the lease that it keeps
	own          *machine.Generation
	watch        generation.Watch   // of the row, while it is in no cluster
	silence      generation.Silence // likewise
	newest       uint64             // the newest generation that it has read in the store as the leader
	sawNewest    time.Duration      // when it read that generation

	session   *part[*machine.Session] // nil while it is in no cluster
	asked     []sending               // its renewals, in order
	until     time.Time               // of the session
	lastValid time.Time               // that it was, by awake
	lastBlind time.Time               // when its recovery last failed to read or write the claim, by awake
	dissolved bool

	recovery  *part[*machine.Recovery]
	absentees machine.Absentees
	promised  bool              // it never takes part in this generation again
	action    generation.Action // that it decided on last

	lanes   [maxHosts]bool // the hosts to which it has a connection for messages
	refused [maxHosts]bool // the hosts whose connections to it have been refused at some time

	pledges   *machine.Pledges
	pledgeEnd time.Time // the end of the pledges that it has received

	detector *part[*machine.FailureDetector]
	asleep   time.Duration // for how long it has been paused, on its clock
	woke     time.Time     // after the last pause
	last     member.Node   // the leader that did not respond, while none is known
	sticks   time.Duration // until when it releases no shard

	told machine.Facts // what its machines were told last

	states [maxShards]memoryState

	boot bootState
	exit exitState

	works    bool // a call of work is scheduled
	acts     [maxShards]*activation
	released [maxShards]uint64 // epoch of the release that was proposed last
}

// leaderHint is who led last, as far as the node has heard.
type leaderHint struct {
	node member.Node
	term uint64
}

// clock is the time on the node's own clock.
func (p *proc) clock() time.Time {
	now := p.w.now
	if p.looked == now {
		return p.shows
	}
	t := epoch.Add(p.offset + now + now/1000*time.Duration(p.ppm)/1000)
	p.shows, p.looked = t, now
	return t
}

// epoch is what clocks show at the beginning, apart from their offsets. It has a monotonic reading,
// as times in production have, and with that it is faster to compare.
var epoch = func() time.Time {
	now := time.Now()
	return now.Add(time.Unix(1_000_000, 0).Sub(now))
}()

// awake is a clock that stands still while the node is paused.
func (p *proc) awake() time.Time { return p.clock().Add(-p.asleep) }

// after runs f when d has passed on the node's clock, or as soon as it is
// resumed.
func (p *proc) after(d time.Duration, f func()) {
	p.timer(d, does(f))
}

// timer runs t after d, as after does.
func (p *proc) timer(d time.Duration, t task) ticket {
	return p.w.schedule(time.Duration(float64(d)*p.second), p, t)
}

// every repeats f in this life of the process for as long as it returns true.
func (p *proc) every(d time.Duration, f func() bool) {
	life := p.life
	var next func()
	next = func() {
		if p.life == life && f() {
			p.after(d, next)
		}
	}
	p.after(p.w.between(0, d), next)
}

// exec runs f now, or after a pause, or never.
func (p *proc) exec(f func()) { p.do(does(f)) }

func (p *proc) do(t task) {
	switch {
	case p.isDead:
	case p.paused:
		p.inbox = append(p.inbox, t)
	default:
		t.run()
	}
}

// pause freezes the process for d of true time. What arrives and falls due
// meanwhile happens when it goes on, in any order half of the time.
func (p *proc) pause(d time.Duration) {
	if p.isDead || p.paused {
		return
	}
	p.w.note("%s is paused for %v", p.self.ID, d)
	p.paused = true
	p.w.at(d, func() {
		if p.isDead {
			return
		}
		p.w.note("%s goes on", p.self.ID)
		if d > time.Second { // it does not notice less
			p.asleep, p.woke = p.asleep+d, p.clock()
		}

		p.paused = false
		in := p.inbox
		p.inbox = nil
		if p.w.chance(0.5) {
			p.w.rng.Shuffle(len(in), func(i, j int) { in[i], in[j] = in[j], in[i] })
		}

		for _, t := range in {
			p.do(t)
		}
	})
}

// die ends the process at once. With reset its host refuses connections from
// then on, else it says nothing until somebody starts there again.
func (p *proc) die(reset bool, why string) {
	if p.isDead {
		return
	}
	p.w.note("%s dies (reset %v): %s", p.self.ID, reset, why)
	p.isDead = true
	p.h.p, p.h.gone = nil, !reset
	if p.raft != nil {
		p.raft.stopped = true
	}

	if reset {
		for _, q := range p.w.procs {
			if q != p && !q.isDead && q.gen != 0 && p.w.net.cuts[p.h.i][q.h.i] == 0 {
				p.w.at(p.w.between(200*us, 10*ms), func() { q.exec(func() { q.onBroken(p.self) }) })
			}
		}
	}
	p.slot.onProcessExit(p)
}

// stop ends the process in order: its entities first, its listener last. Its raft server, and what
// it leads, go on until then. That takes a while when requests have to be finished.
func (p *proc) stop(why string) {
	if p.isDead || p.ended != "" {
		return
	}
	p.ended = why
	p.until = time.Time{}
	p.dropAll()
	within := p.w.between(ms, 50*ms)
	if p.w.rng.IntN(4) == 0 {
		within = p.w.between(0, 5*time.Second)
	}
	p.after(within, func() { p.die(true, why) })
}

// begin starts a life in a generation. recovered is what a successor of an
// earlier generation begins with.
func (p *proc) begin(g uint64, boot bool) {
	if p.raft != nil {
		p.raft.shutdown() // and with it what it leads
	}
	p.life++
	p.gen, p.rep, p.lead, p.known = g, newReplica(p, g), nil, leaderHint{}
	p.last = member.Node{}
	p.raft = newRaft(p, g, boot)
	p.lastValid, p.dissolved, p.promised = p.awake(), false, false
	p.own = &machine.Generation{Number: g, Lasts: p.lasts}
	p.dropAll()
	p.released = [maxShards]uint64{}
	p.beginSession()
	p.after(us, func() { p.recovery.step(machine.Tick{}) })
}

// serverFor is the raft server that answers in generation g.
func (p *proc) serverFor(g uint64) *raft {
	if p.raft == nil && p.w.bug.NoTarget {
		// A node's raft server is there from its start: only the wire keeps it out.
		p.raft = newRaft(p, g, false)
		p.rep = newReplica(p, g)
	}
	if p.raft == nil || p.raft.stopped {
		return nil
	}
	return p.raft
}

// mayExecute reports whether the node may execute entities now.
func (p *proc) mayExecute() bool {
	if p.ended != "" || p.gen == 0 {
		return false
	}
	return p.w.bug.NoSession || p.hasSession()
}

func (p *proc) hasSession() bool { return p.ended == "" && p.clock().Before(p.until) }

// heardOfLeader takes a leader's own word.
func (p *proc) heardOfLeader(n member.Node, term uint64) {
	if p.learnLeader(leaderHint{n, term}) {
		p.stepPart(machine.OfGeneration, machine.LeaderKnown{ID: n.ID})
	}
}

// onGone stops a member that the leader does not know, or no longer knows.
func (p *proc) onGone() {
	if p.exit.exiting {
		p.stop("has left")
		return
	}
	p.stop("was downed")
}

// status returns the node's own row in its table.
func (p *proc) status() (member.Member, bool) { return p.rep.t.Member(p.self.ID) }
