package protocol

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/voters"
)

const (
	// firstProbe limits the first probe of a member, and laterProbe each further one. That
	// allows for the round trips of a handshake over a slow network with a process that is
	// short of CPU.
	firstProbe, laterProbe = 500 * time.Millisecond, time.Second
	// shortPause and longPause are the times between two probes of a member. The first ones
	// follow each other quickly, because the port of a dying process may not refuse
	// connections yet.
	shortPause, longPause = 5 * time.Millisecond, 250 * time.Millisecond
	// reportEvery is the time between two reports of a death that the table does not show.
	reportEvery = 20 * time.Millisecond
	// platformEvery is the time between two queries of the platform.
	platformEvery = time.Second
	// UnreachableAfter is how long a member must not answer before it counts as unreachable.
	UnreachableAfter = 3 * time.Second
	// maxDoubts limits the members that are probed, maxUnreachable those that a renewal
	// names, and maxDead those that are remembered. 64 names are enough to identify an
	// isolated sender.
	maxDoubts, maxUnreachable, maxDead = 256, 64, 1 << 16
)

// Doubts is what a member does about others that may be dead, for as long as its process
// lives. It has them probed, tells the leader of each death, and stands for election in
// place of a dead leader.
//
//	suspected ── its port refuses, or the platform knows ──> proved dead
//	    │                                                        │
//	    └─ it answers, or is not a member any more               └─ the table shows it as down
type Doubts struct {
	DoubtRules
	dead     []member.NodeID // in order; it is replaced and never changed
	doubts   []*doubt        // in the order of their ids
	looked   member.Node     // the last one that was probed without a reason
	look     time.Time       // for the next one
	asking   Ref             // the query of the platform in progress
	ask      time.Time       // when the platform may be asked again
	election *election
	hopeless bool // the quorum is lost
	output
}

// DoubtRules are the settings of Doubts.
type DoubtRules struct {
	Self     member.NodeID
	Session  time.Duration // its TTL
	Election time.Duration // after which raft retries an election by itself
	Rank     time.Duration // between two survivors that stand for election
	Platform bool          // there is one that knows which processes have stopped
}

// doubt is about one member.
type doubt struct {
	node        member.Node
	proof       string // of its death
	ref         Ref    // the probe or report in progress
	next        time.Time
	pause       time.Duration // after the next probe; 0 before the first
	began       time.Time     // of the last probe, by Facts.Awake
	silent      time.Time     // of the first probe without an answer, by Facts.Awake
	mute        bool          // it misses renewals
	unreachable bool
}

// election is this node's plan to stand in place of a dead leader.
type election struct {
	dead  member.Node
	rank  int
	term  uint64
	at    time.Time
	stood bool
}

// Events of Doubts, besides Tick and Done.
type (
	// Suspect says that a member may have died, because a connection broke or it misses
	// renewals.
	Suspect struct {
		member.Node
		Mute bool
	}
	// Probed answers ProbeNode.
	Probed struct {
		Ref Ref
		Evidence
		Proof string // of its death
	}
	// Stopped says that the platform knows these processes to have stopped. It answers
	// AskPlatform, or has no Ref.
	Stopped struct {
		Ref   Ref
		Nodes []member.Node
	}
	// KnownDead says that another node has proved deaths.
	KnownDead struct{ IDs []member.NodeID }
)

// Evidence is what a probe says about a process.
type Evidence uint8

const (
	// Silent proves nothing.
	Silent Evidence = iota
	// Alive means that the process answers.
	Alive
	// ProvedDead means that nothing, or another process, has its port.
	ProvedDead
)

// Effects of Doubts, besides Trouble.
type (
	// ProbeNode asks a node once whether it is alive. It is answered by Probed.
	ProbeNode struct {
		Ref    Ref
		Node   member.Node
		Within time.Duration
	}
	// AskPlatform asks which of the nodes have stopped. It is answered by Stopped.
	AskPlatform struct {
		Ref   Ref
		Nodes []member.Node
	}
	// Tell has the leader probe a dead member. It is answered by Done.
	Tell struct {
		Ref      Ref
		To, Dead member.Node
	}
	// Certify tells this node's own Leader, if there is one, that a member Died.
	Certify struct {
		member.Node
		Proof string
	}
	// Stand makes this voter stand for election.
	Stand struct {
		Dead member.Node // the former leader
		Rank int         // among the survivors
	}
	// Buried says that the table shows a dead member as down.
	Buried struct{ ID member.NodeID }
	// Noticed reports news about a member to operators.
	Noticed struct {
		member.Node
		News
		Proof string
	}
)

// News about a member.
type News uint8

const (
	// Death is proved.
	Death News = iota
	// Unreachable means that it has not answered for a while.
	Unreachable
	// Reachable means that it answers again.
	Reachable
)

// NewDoubts returns the doubts of a process that starts now.
func NewDoubts(r DoubtRules, now time.Time) *Doubts {
	return &Doubts{DoubtRules: r, look: now.Add(r.Session)}
}

// IsDead reports whether a member is known to be dead.
func (d *Doubts) IsDead(id member.NodeID) bool {
	_, dead := slices.BinarySearch(d.dead, id)
	return dead
}

// AllDead returns all members that are known to be dead, in order. The slice is shared
// and never changes; do not modify it.
func (d *Doubts) AllDead() []member.NodeID { return d.dead }

// QuorumLost reports whether too few voters are left to elect a leader. Dead voters never
// come back, because a restarted process is a new node. A member that does not vote does
// not know the voters. It presumes that all dead members were among them.
func (d *Doubts) QuorumLost(f *Facts) bool {
	if len(d.dead) == 0 {
		return false
	}
	n, dead := 0, 0
	for _, s := range servers(f) {
		if s.Voter {
			if n++; d.IsDead(s.ID) {
				dead++
			}
		}
	}
	if n == 0 {
		for _, m := range f.Members {
			if m.Status == member.Down {
				continue
			}
			if n++; d.IsDead(m.ID) {
				dead++
			}
		}
		n = voters.Count(n, 1)
	}
	return dead > 0 && n-dead < n/2+1
}

// Unreachable returns the members that this node cannot reach, for its renewals. It leaves
// out the leader, which receives them.
func (d *Doubts) Unreachable(leader member.NodeID) []member.NodeID {
	var out []member.NodeID
	for _, x := range d.doubts {
		if x.unreachable && x.node.ID != leader {
			out = append(out, x.node.ID)
		}
	}
	return out[:min(len(out), maxUnreachable)]
}

// Next implements Machine.
func (d *Doubts) Next() time.Time {
	next := d.look
	for _, x := range d.doubts {
		if x.ref == 0 && x.next.Before(next) {
			next = x.next
		}
	}
	if e := d.election; e != nil && e.at.Before(next) {
		next = e.at
	}
	return next
}

// Step implements Machine.
func (d *Doubts) Step(f *Facts, e Event) []Effect {
	d.begin()
	switch e := e.(type) {
	case Suspect:
		if x := d.suspect(f, e.Node); x != nil && e.Mute && !x.mute {
			x.mute, d.ask = true, time.Time{}
		}
	case Probed:
		d.probed(f, e)
	case Stopped:
		if e.Ref != 0 && e.Ref == d.asking {
			d.asking = 0
		}
		for _, n := range e.Nodes {
			d.know(n.ID)
			d.proved(f, d.suspect(f, n), "the platform says that it has stopped")
		}
	case KnownDead:
		d.know(e.IDs...)
	case Done:
		for _, x := range d.doubts {
			if x.ref == e.Ref {
				x.ref, x.next = 0, f.Now.Add(reportEvery)
			}
		}
	}
	if !f.Now.Before(d.look) {
		d.look, d.looked = f.Now.Add(d.Session), d.following(f)
		d.suspect(f, d.looked)
	}
	d.doubts = slices.DeleteFunc(d.doubts, func(x *doubt) bool { return d.settle(f, x) })
	d.askPlatform(f)
	d.elect(f)
	if lost := d.QuorumLost(f); lost != d.hopeless {
		if d.hopeless = lost; lost {
			d.do(Trouble{})
		}
	}
	return d.out
}

func (d *Doubts) know(ids ...member.NodeID) {
	var news []member.NodeID
	for _, id := range ids {
		if id != d.Self && !d.IsDead(id) && len(d.dead)+len(news) < maxDead {
			news = append(news, id)
		}
	}
	if len(news) > 0 {
		all := append(news, d.dead...)
		slices.Sort(all)
		d.dead = slices.Clip(slices.Compact(all))
	}
}

// suspect has a member probed until it answers or is proved dead. It returns nil for a node
// that is no member.
func (d *Doubts) suspect(f *Facts, n member.Node) *doubt {
	i, found := slices.BinarySearchFunc(d.doubts, n.ID, func(x *doubt, id member.NodeID) int { return cmp.Compare(x.node.ID, id) })
	if !found {
		if n.ID == d.Self || !Knows(f.Members, n.ID) || len(d.doubts) >= maxDoubts {
			return nil
		}
		d.doubts = slices.Insert(d.doubts, i, &doubt{node: n, next: f.Now})
	}
	return d.doubts[i]
}

// settle takes the next step about a member, and reports whether the doubt is over. Silence
// proves nothing; then its session has to expire.
func (d *Doubts) settle(f *Facts, x *doubt) (over bool) {
	switch {
	case !Knows(f.Members, x.node.ID):
		if x.proof != "" {
			d.do(Buried{x.node.ID})
		}
		return true
	case x.ref != 0 || f.Now.Before(x.next):
	case x.proof != "":
		d.report(f, x)
	default:
		within := laterProbe
		if x.pause == 0 {
			within = firstProbe
		}
		x.pause = min(max(2*x.pause, shortPause), longPause)
		x.ref, x.began = d.ref(), f.Awake
		d.do(ProbeNode{x.ref, x.node, within})
	}
	return false
}

func (d *Doubts) probed(f *Facts, e Probed) {
	for i, x := range d.doubts {
		if x.ref != e.Ref {
			continue
		}
		x.ref, x.next = 0, f.Now.Add(x.pause)
		switch e.Evidence {
		case Alive:
			if x.unreachable {
				d.do(Noticed{Node: x.node, News: Reachable})
			}
			d.doubts = slices.Delete(d.doubts, i, i+1)
		case ProvedDead:
			d.proved(f, x, e.Proof)
		case Silent:
			if x.silent.IsZero() {
				x.silent, d.ask = x.began, time.Time{}
			}
			if !x.unreachable && f.Awake.Sub(x.silent) >= UnreachableAfter {
				x.unreachable = true
				d.do(Noticed{Node: x.node, News: Unreachable})
			}
		}
		return
	}
}

// proved takes up that a member is dead.
func (d *Doubts) proved(f *Facts, x *doubt, proof string) {
	if x == nil || x.proof != "" {
		return
	}
	x.proof, x.ref, x.next = proof, 0, f.Now
	d.know(x.node.ID)
	d.do(Noticed{x.node, Death, proof})
}

// report tells the leader about a dead member, again and again until the table shows it as
// down. When the dead member was the leader, this node stands for election instead.
func (d *Doubts) report(f *Facts, x *doubt) {
	x.next = f.Now.Add(reportEvery)
	switch leader := f.Leader.ID; {
	case leader == d.Self:
		d.do(Certify{x.node, x.proof})
	case leader == "" && f.Last.ID != "" && f.Last.ID != x.node.ID:
		// The previous leader may still lead; the next renewal tells.
	case leader != "" && leader != x.node.ID:
		x.ref = d.ref()
		d.do(Tell{x.ref, f.Leader, x.node})
	case d.election == nil && !d.QuorumLost(f):
		d.standFor(f, x.node)
	}
}

// standFor plans to stand for election in place of a dead leader. The survivors wait by
// rank, so that two rarely stand at the same time.
func (d *Doubts) standFor(f *Facts, dead member.Node) {
	rank, votes := 0, false
	for _, s := range servers(f) {
		votes = votes || s.Voter && s.ID == d.Self
		if s.Voter && s.ID != dead.ID && s.ID < d.Self {
			rank++
		}
	}
	if !votes {
		return
	}
	wait := time.Duration(rank) * d.Rank
	if stands, _ := f.Raft.Standing(); stands { // an election is under way already
		wait = d.Election
	}
	d.election = &election{dead: dead, rank: rank, term: f.Raft.Term(), at: f.Now.Add(wait)}
}

// elect stands for election when it is time to.
func (d *Doubts) elect(f *Facts) {
	e := d.election
	switch {
	case e == nil:
	case f.Leader.ID != "" && f.Leader.ID != e.dead.ID, f.Raft == nil:
		d.election = nil
	case f.Now.Before(e.at):
	case e.stood:
		d.election = nil // the next report plans another one
	case f.Raft.Term() != e.term:
		// Another survivor is standing, and this node may already have voted for it.
		e.term, e.at = f.Raft.Term(), f.Now.Add(d.Election)
	default:
		// Standing again too soon would abort a slow election.
		e.stood, e.at = true, f.Now.Add(d.Election)
		d.do(Stand{e.dead, e.rank})
	}
}

// askPlatform asks which of the silent members have stopped, all in one query.
func (d *Doubts) askPlatform(f *Facts) {
	if !d.Platform || d.asking != 0 || f.Now.Before(d.ask) {
		return
	}
	// While this node has a session it asks only about a silent leader, and leaves the
	// others to the leader, so that the platform is not queried by every node.
	all := f.Leader.ID == d.Self || f.Left <= d.Session/2
	var silent []member.Node
	for _, x := range d.doubts {
		if id := x.node.ID; x.proof == "" && (x.mute || !x.silent.IsZero()) && (all || id == f.Leader.ID || f.Leader.ID == "" && id == f.Last.ID) {
			silent = append(silent, x.node)
		}
	}
	if len(silent) == 0 {
		return
	}
	d.asking, d.ask = d.ref(), f.Now.Add(platformEvery)
	d.do(AskPlatform{d.asking, silent})
}

// following returns the member after the last one that was probed without a reason, in
// address order. Two members that have never communicated do not know that they cannot.
// It skips the leader, which this node's renewals reach anyway.
func (d *Doubts) following(f *Facts) (first member.Node) {
	for _, m := range f.Members {
		if m.ID == d.Self || m.ID == f.Leader.ID || m.Status == member.Down {
			continue
		}
		if first.ID == "" {
			first = m.Node
		}
		if cmp.Or(member.CompareAddr(m.Addr, d.looked.Addr), cmp.Compare(m.ID, d.looked.ID)) > 0 {
			return m.Node
		}
	}
	return first
}
