package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// This file checks what claims and sessions promise, at the step that relies on it. A broken
// promise does harm only when more goes wrong soon after, so the harm itself is seldom seen.

// checkRegistered checks that the row lists the voters that l has just committed. Otherwise, nodes that rely on the row
// could form the next generation while these voters have a quorum.
func (o *oracle) checkRegistered(l *leadership, servers []voters.Server) {
	if o.w.storeless {
		return
	}
	if o.life(l.p.gen).term > l.term {
		return // a later leader may have changed the row since
	}
	row := o.w.store.row
	if row.Generation != l.p.gen || row.Empty() { // the generation is over or being closed
		return
	}
	now := machine.Voting(servers)
	if !slices.ContainsFunc(row.Sets(), func(set []member.Node) bool { return !row.Changed(set, now).Changing }) {
		o.violate("I6", "%s commits the voters %v of generation %d, and the row names %v", l.p.self.ID, generation.IDs(now), l.p.gen, o.w.store.claim.Voters)
	}
}

// checkRowWrite checks that no other node executes entities when p closes its generation, which leaves the
// row without voters: the next generation does not wait for their sessions.
func (o *oracle) checkRowWrite(p *proc, next generation.Row) {
	if !next.Empty() {
		return
	}
	for _, q := range o.w.procs {
		if q == p || q.gen != p.gen || !q.mayExecute() {
			continue
		}
		for shard, a := range q.acts {
			if a != nil && a.ready {
				o.violate("I6", "%s closes generation %d while %s executes shard %d", p.self.ID, p.gen, q.self.ID, shard)
				return
			}
		}
	}
}

// checkFloor checks the floor of a successor generation that p forms. The current generation must not have granted a
// session for a renewal sent after the floor.
func (o *oracle) checkFloor(p *proc, floor time.Time) {
	age := p.clock().Sub(floor)
	latest := o.w.now - (age - age/50) // by the fastest clock
	for _, q := range o.w.procs {
		if q.gen != p.gen || !q.mayExecute() {
			continue
		}
		if sent := q.sentAt(q.until.Add(-o.w.timing.TTL)); sent > latest {
			o.violate("I6", "%s takes the last session of generation %d for granted at %v, and %s has one since %v", p.self.ID, p.gen, latest, q.self.ID, sent)
			return
		}
	}
}

// checkSessionStart checks that a session is measured from the request that was confirmed, not from a later one.
func (o *oracle) checkSessionStart(p *proc, sent, before, until time.Time) {
	if until.After(before) && until.After(sent.Add(o.w.timing.TTL)) {
		o.violate("I6", "%s extends its session by %v after a renewal was confirmed that it sent %v ago", p.self.ID, until.Sub(before), p.clock().Sub(sent))
	}
}

// checkSessionEnded checks that a member's session has expired when a leader moves its shards. Former leaders are
// ignored because they cannot change anything. If a node was taken for crashed and may not have noticed, pledges keep it
// from executing, which checkExecution verifies.
func (o *oracle) checkSessionEnded(l *leadership, id member.NodeID) {
	p := l.p
	if id == "" || l.term < o.life(p.gen).term {
		return
	}
	for _, q := range o.w.procs {
		if q.self.ID == id && q.gen == p.gen && q.mayExecute() && (!q.takenForCrashed || o.w.punctual) {
			o.violate("I6", "%s ends the session of %s, which is valid for %v more", p.self.ID, id, q.until.Sub(q.clock()))
		}
	}
}
