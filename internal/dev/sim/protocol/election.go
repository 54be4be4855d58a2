package protocol

import (
	"github.com/holdfast-go/holdfast/cluster/member"
)

// resetElectionTimer starts the election timer again.
func (r *raft) resetElectionTimer() {
	r.round++
	round := r.round
	hb := r.heartbeat()
	r.p.after(r.p.w.between(hb, 2*hb), func() {
		if r.stopped || r.round != round || r.p.raft != r {
			return
		}
		if r.role != leading && r.p.clock().Sub(r.contact) >= hb && r.votesIn(r.p.self.ID) {
			r.leader = member.Node{}
			r.stand(false)
			return
		}
		r.resetElectionTimer()
	})
}

// stand begins an election: with a pre-vote, unless this server was told to.
func (r *raft) stand(told bool) {
	if r.stopped || r.role == leading || !r.votesIn(r.p.self.ID) {
		return
	}
	r.role, r.transfer, r.leader = candidate, told, member.Node{}
	r.resetElectionTimer()
	r.requestVotes(!told)
}

type voteRequest struct {
	pre, told         bool
	term              uint64
	from              member.Node
	lastTerm, lastIdx uint64
}

type voteReply struct {
	term    uint64
	granted bool
}

// requestVotes asks the other voters for their votes. If pre is set, it holds a pre-vote, which leaves the term
// unchanged and starts the real election if it succeeds.
func (r *raft) requestVotes(pre bool) {
	term := r.term + 1
	if !pre {
		r.term, r.votedFor = term, r.p.self.ID
		r.p.w.traceEvent("stands", string(r.p.self.ID), r.g, term)
	}

	req := voteRequest{pre: pre, told: r.transfer, term: term, from: r.p.self, lastTerm: r.termAt(r.lastIndex()), lastIdx: r.lastIndex()}
	r.votes = map[member.NodeID]bool{r.p.self.ID: true}
	round := r.round
	count := func() {
		if r.round != round || r.role != candidate || 2*len(r.votes) <= len(r.voterNodes()) {
			return
		}
		if pre {
			r.round++
			r.resetElectionTimer()
			r.requestVotes(false)
			return
		}
		r.lead()
	}
	for _, n := range r.voterNodes() {
		if n.ID == r.p.self.ID {
			continue
		}
		r.p.ask(n, r.g, kindVote, rpcTimeout, func(q *proc, reply func(any)) {
			if s := q.serverFor(r.g); s != nil {
				reply(s.onVote(req))
			}
		}, func(a any, err error) {
			v, ok := a.(voteReply)
			switch {
			case err != nil:
				r.p.suspectAfterError(n, err)
			case !ok || r.stopped || r.p.raft != r:
			case v.term > r.term && (!pre || !v.granted):
				r.follow(v.term)
			case v.granted && r.round == round && r.role == candidate && (pre || r.term == term):
				r.votes[n.ID] = true
				count()
			}
		})
	}
	count()
}

func (r *raft) onVote(q voteRequest) voteReply {
	no := voteReply{term: r.term}
	switch {
	case len(r.cfg) > 0 && !r.votesIn(q.from.ID):
		return no
	case r.leader.ID != "" && r.leader.ID != q.from.ID && !q.told:
		return no
	case q.term < r.term:
		return no
	}

	fresh := q.lastTerm > r.termAt(r.lastIndex()) || (q.lastTerm == r.termAt(r.lastIndex()) && q.lastIdx >= r.lastIndex())
	if q.pre {
		return voteReply{term: r.term, granted: fresh}
	}
	if q.term > r.term {
		r.follow(q.term)
	}
	if !fresh || (r.votedFor != "" && r.votedFor != q.from.ID) {
		return voteReply{term: r.term}
	}
	r.votedFor, r.contact = q.from.ID, r.p.clock()
	return voteReply{term: r.term, granted: true}
}

// follow takes over a term.
func (r *raft) follow(term uint64) {
	if r.role == leading {
		r.stepDown()
	}
	r.role, r.transfer = follower, false
	if term > r.term {
		r.term, r.votedFor, r.leader = term, "", member.Node{}
	}
}
