package protocol

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

const (
	// rpcTimeout bounds one raft RPC.
	rpcTimeout = time.Second
	// maxAppend bounds the entries of one RPC.
	maxAppend = 64
)

// entry of a raft log. Entries are shared by all servers and never change; uid
// tells two proposals apart that have the same place and term.
type entry struct {
	term, uid uint64
	cmd       table.Command   // nil for a barrier or a configuration
	cfg       []voters.Server // nil unless it is a configuration

	// The proposer's own:
	by      *raft
	settled func(*entry, error)
	placed  member.NodeID // the owner of the first shard that it has changed
	places  bool          // it has changed one
	result  error
}

type role uint8

const (
	follower role = iota
	candidate
	leading
)

var (
	// errLost: the server does not lead any more; the fate of a proposal is open.
	errLost = errors.New("leadership lost")
	// errTransfer: nothing is proposed while the leadership is handed over.
	errTransfer = errors.New("leadership transfer in progress")
)

// raft is one server of a small raft that behaves as hashicorp/raft does where
// the protocol can notice: pre-vote, votes refused while a leader is known, a
// leader's lease counted from answers, changes of one server at a time that
// count from when they are appended, a log in memory. RPCs are attributed to the
// server that was asked, whoever answers.
type raft struct {
	p       *proc
	g       uint64
	seen    *lifeSeen // of g, by the oracle
	boot    bool      // it began as the only voter
	stopped bool

	term     uint64
	votedFor member.NodeID
	log      []*entry // index i is at i-1
	commit   uint64
	role     role
	leader   member.Node
	contact  time.Time // with the leader
	transfer bool      // this candidate was told to stand
	round    int       // of the election timer
	votes    map[member.NodeID]bool
	cfg      []voters.Server
	cfgIndex uint64
	handing  func(ok bool) // hears of the end of a transfer that is in progress
	heard    []heardAt

	peers []*peer
}

// heardAt is when a leader of a term was heard last.
type heardAt struct {
	term uint64
	at   time.Time
}

// peer is another server, as a leader sees it.
type peer struct {
	node        member.Node
	voter       bool
	next, match uint64
	answered    time.Time
	busy        bool
	sent        time.Time
}

// bootTerm is the term of the first configuration.
const bootTerm = 1

// newRaft starts a server; boot makes it the only voter.
func newRaft(p *proc, g uint64, boot bool) *raft {
	r := &raft{p: p, g: g, seen: p.w.oracle.life(g), boot: boot}
	if boot {
		r.log = []*entry{{term: bootTerm, uid: p.w.uid(), cfg: []voters.Server{{Node: p.self, Voter: true}}}}
		r.term = bootTerm
		r.reconfigure()
	}
	r.resetElectionTimer()
	return r
}

func (r *raft) lastIndex() uint64 { return uint64(len(r.log)) }

func (r *raft) termAt(i uint64) uint64 {
	if i == 0 || i > r.lastIndex() {
		return 0
	}
	return r.log[i-1].term
}

// reconfigure takes the latest configuration in the log.
func (r *raft) reconfigure() {
	r.cfg, r.cfgIndex = nil, 0
	for i, e := range slices.Backward(r.log) {
		if e.cfg != nil {
			r.cfg, r.cfgIndex = e.cfg, uint64(i+1)
			return
		}
	}
}

func (r *raft) votesIn(id member.NodeID) bool {
	return slices.ContainsFunc(r.cfg, func(s voters.Server) bool { return s.ID == id && s.Voter })
}

func (r *raft) voterNodes() []member.Node { return machine.Voting(r.cfg) }

// position is what the server says of its log when the roll is called.
func (r *raft) position() generation.Log {
	return generation.Log{Term: r.termAt(r.lastIndex()), Index: r.lastIndex(), Applied: r.p.rep.t.Index}
}

// shutdown is for ever: nothing is answered and nothing is sent any more.
func (r *raft) shutdown() {
	if !r.stopped {
		r.stepDown()
		r.stopped = true
	}
}

func (r *raft) heartbeat() time.Duration { return r.p.w.timing.heartbeat }

// lead begins a term as the leader.
func (r *raft) lead() {
	r.role, r.leader, r.transfer, r.peers = leading, r.p.self, false, nil
	r.p.w.note("%s is elected in generation %d, term %d, by %d of %d", r.p.self.ID, r.g, r.term, len(r.votes), len(r.voterNodes()))
	r.p.w.oracle.onElected(r)
	r.syncPeers()
	term := r.term
	r.propose(nil, nil, func(_ *entry, err error) {
		if err == nil && r.term == term && r.role == leading {
			r.p.startLeading(r)
		}
	})
	r.sendHeartbeats(term)
}

// syncPeers follows the configuration.
func (r *raft) syncPeers() {
	var out []*peer
	for _, s := range r.cfg {
		if s.ID == r.p.self.ID {
			continue
		}
		i := slices.IndexFunc(r.peers, func(q *peer) bool { return q.node.ID == s.ID })
		if i < 0 {
			now := r.p.clock()
			out = append(out, &peer{node: s.Node, voter: s.Voter, next: r.lastIndex() + 1, answered: now})
			continue
		}
		r.peers[i].voter = s.Voter
		out = append(out, r.peers[i])
	}
	r.peers = out
}

// sendHeartbeats sends a heartbeat to every peer. The leader steps down instead if too few voters have replied
// recently.
func (r *raft) sendHeartbeats(term uint64) {
	if r.stopped || r.role != leading || r.term != term || r.p.raft != r {
		return
	}
	now, lease := r.p.clock(), r.p.w.timing.lease
	all, hear := 0, 0
	if r.votesIn(r.p.self.ID) {
		all, hear = 1, 1
	}

	for _, q := range r.peers {
		if q.voter {
			all++
			if now.Sub(q.answered) <= lease {
				hear++
			}
		}
	}

	if 2*hear <= all {
		r.p.w.note("%s hears %d of %d voters and steps down", r.p.self.ID, hear, all)
		r.stepDown()
		return
	}

	for _, q := range r.peers {
		r.send(q, true)
	}
	r.p.after(r.p.w.between(r.heartbeat()/10, r.heartbeat()/5), func() { r.sendHeartbeats(term) })
}

func (r *raft) stepDown() {
	if r.role != leading {
		return
	}
	r.recordLeader(r.term)
	r.role, r.leader = follower, member.Node{}
	r.contact = r.p.clock()
	r.p.stopLeading(r)
	if f := r.handing; f != nil {
		r.handing = nil
		f(true)
	}

	for i := r.commit; i < r.lastIndex(); i++ {
		if e := r.log[i]; e.by == r && e.settled != nil {
			f := e.settled
			e.settled = nil
			f(e, errLost)
		}
	}
	r.resetElectionTimer()
}

// recordLeader notes that a leader of a term was heard now.
func (r *raft) recordLeader(term uint64) {
	now := r.p.clock()
	if n := len(r.heard); n > 0 && r.heard[n-1].term == term {
		r.heard[n-1].at = now
		return
	}
	r.heard = append(r.heard, heardAt{term, now})
}

// heardBefore returns when this server last heard a leader of an older term.
func (r *raft) heardBefore(term uint64) (at time.Time) {
	for _, h := range r.heard {
		if h.term < term && h.at.After(at) {
			at = h.at
		}
	}
	return at
}

// propose appends to a leader's log; settled hears of the outcome once.
func (r *raft) propose(cmd table.Command, cfg []voters.Server, settled func(*entry, error)) {
	if r.stopped || r.role != leading {
		r.p.after(us, func() { settled(nil, errLost) })
		return
	}
	if r.handing != nil {
		r.p.after(us, func() { settled(nil, errTransfer) })
		return
	}

	e := &entry{term: r.term, uid: r.p.w.uid(), cmd: cmd, cfg: cfg, by: r, settled: settled}
	r.log = append(r.log, e)
	if cfg != nil {
		r.cfg, r.cfgIndex = cfg, r.lastIndex()
		r.syncPeers()
	}

	for _, q := range r.peers {
		r.send(q, false)
	}
	r.advanceCommit()
}

type appendRequest struct {
	term, prev, prevTerm, commit uint64
	leader                       *member.Node
	entries                      []*entry
}

type appendReply struct {
	term, last uint64
	ok         bool
}

// send sends what the peer lacks, one RPC at a time but for heartbeats.
func (r *raft) send(q *peer, beat bool) {
	now := r.p.clock()
	if q.busy && (!beat || now.Sub(q.sent) < 300*ms) {
		return
	}
	if !beat && q.next > r.lastIndex() {
		return
	}
	q.busy, q.sent = true, now
	end := min(r.lastIndex(), q.next-1+maxAppend)
	a := r.p.w.stock.appendings.get()
	a.r, a.q = r, q
	a.sent = appendRequest{term: r.term, prev: q.next - 1, prevTerm: r.termAt(q.next - 1), commit: r.commit, leader: &r.p.self, entries: r.log[q.next-1 : end : end]}
	r.p.send(&a.request, a, q.node, r.g, kindAppend, rpcTimeout)
}

// appending is the question of a leader that sends entries to a peer.
type appending struct {
	request
	r    *raft
	q    *peer
	sent appendRequest
	back appendReply
}

func (a *appending) serve(to *proc) {
	if s := to.serverFor(a.r.g); s != nil {
		replyIn(&a.request, &a.back, s.onAppend(&a.sent))
	}
}

func (a *appending) done(reply any, err error) {
	r, q, req := a.r, a.q, &a.sent
	v, ok := reply.(*appendReply)
	switch {
	case r.stopped || r.role != leading || r.term != req.term || r.p.raft != r:
	case err != nil || !ok:
		q.busy = false
		r.p.suspectAfterError(q.node, err)
	case v.term > r.term:
		r.follow(v.term)
	default:
		q.busy, q.answered = false, r.p.clock()
		if v.ok {
			q.match = max(q.match, req.prev+uint64(len(req.entries)))
			q.next = max(q.next, q.match+1)
			r.advanceCommit()
		} else {
			q.next = max(1, min(req.prev, v.last+1))
		}
		if r.role == leading && q.next <= r.lastIndex() {
			r.send(q, false)
		}
	}
}

func (r *raft) onAppend(q *appendRequest) appendReply {
	if q.term < r.term {
		return appendReply{term: r.term, last: r.lastIndex()}
	}
	if q.term > r.term || r.role != follower {
		r.follow(q.term)
	}
	if r.leader != *q.leader {
		r.leader = *q.leader
		r.p.heardOfLeader(r.leader, q.term)
	}

	r.recordLeader(q.term)
	r.contact = r.p.clock()
	if q.prev > r.lastIndex() || r.termAt(q.prev) != q.prevTerm {
		return appendReply{term: r.term, last: min(r.lastIndex(), q.prev-1)}
	}

	for i, e := range q.entries {
		at := q.prev + uint64(i) + 1
		switch {
		case at <= r.lastIndex() && r.log[at-1].term == e.term:
			continue
		case at <= r.lastIndex():
			if at <= r.commit {
				r.p.w.oracle.violate("I3", "%s drops a committed entry: generation %d index %d", r.p.self.ID, r.g, at)
			}
			r.log = slices.Clone(r.log[:at-1]) // messages under way share the old one
			if at <= r.cfgIndex {
				r.reconfigure()
			}
		}

		r.log = append(r.log, e)
		if e.cfg != nil {
			r.cfg, r.cfgIndex = e.cfg, at
		}
	}
	r.commitTo(min(q.commit, q.prev+uint64(len(q.entries))))
	return appendReply{term: r.term, ok: true, last: r.lastIndex()}
}

// advanceCommit commits what a majority has.
func (r *raft) advanceCommit() {
	if r.role != leading {
		return
	}
	for n := r.lastIndex(); n > r.commit && r.log[n-1].term == r.term; n-- {
		all, have := 0, 0
		if r.votesIn(r.p.self.ID) {
			all, have = 1, 1
		}
		for _, q := range r.peers {
			if q.voter {
				all++
				if q.match >= n {
					have++
				}
			}
		}

		if 2*have > all {
			r.commitTo(n)
			return
		}
	}
}

func (r *raft) commitTo(n uint64) {
	for r.commit < n {
		r.commit++
		i := r.commit
		e := r.log[i-1]
		r.p.w.oracle.onCommitted(r, i, e)
		if e.cmd != nil {
			delta, err := r.p.rep.apply(i, e)
			if e.by == r {
				e.result, e.places = err, len(delta.Shards) > 0
				if e.places {
					e.placed = delta.Shards[0].Row.Owner
				}
				r.p.w.onMoment("committed", r.p, "")
			}
		}

		if e.settled != nil && e.by == r {
			f := e.settled
			e.settled = nil
			f(e, nil)
		}

		if r.stopped || r.p.raft != r {
			return
		}
	}

	if r.role == leading && r.cfgIndex <= r.commit && !r.votesIn(r.p.self.ID) {
		r.p.w.note("%s has given its vote up and steps down", r.p.self.ID)
		r.stepDown()
	}
}

// transferTo makes a voter stand for election as soon as it has the whole log. Nothing is
// proposed until it leads, or for one election timeout.
func (r *raft) transferTo(id member.NodeID, done func(ok bool)) {
	if r.stopped || r.role != leading || r.handing != nil {
		r.p.after(us, func() { done(false) })
		return
	}
	r.handing = done
	term, until := r.term, r.p.clock().Add(r.heartbeat())
	end := func(ok bool) {
		if f := r.handing; f != nil && r.term == term {
			r.handing = nil
			f(ok)
		}
	}
	var look func()
	look = func() {
		i := slices.IndexFunc(r.peers, func(q *peer) bool { return q.node.ID == id })
		switch {
		case r.stopped || r.role != leading || r.term != term || r.handing == nil:
		case i < 0 || !r.p.clock().Before(until):
			end(false)
		case r.peers[i].match < r.lastIndex():
			r.p.after(5*ms, look)
		default:
			r.p.ask(r.peers[i].node, r.g, kindTimeoutNow, rpcTimeout, func(q *proc, _ func(any)) {
				if q.raft != nil && !q.raft.stopped {
					q.raft.stand(true)
				}
			}, func(any, error) {})
			r.p.after(until.Sub(r.p.clock()), func() { end(false) })
		}
	}
	look()
}

// Servers implements machine.Raft.
func (r *raft) Servers() []voters.Server { return r.cfg }

// ServersSince implements machine.Raft.
func (r *raft) ServersSince() uint64 { return r.cfgIndex }

// Committed implements machine.Raft.
func (r *raft) Committed() uint64 { return r.commit }

// Term implements machine.Raft.
func (r *raft) Term() uint64 { return r.term }

// Standing implements machine.Raft.
func (r *raft) Standing() (stands, elected bool) { return r.role == candidate, r.role == leading }

// Contact implements machine.Raft.
func (r *raft) Contact() time.Time { return r.contact }
