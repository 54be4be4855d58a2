package protocol

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// This file keeps a running node whose connections are refused from serving the shards that it has lost.
//
// Refused connections count as a crash only if every other member confirms them; see witnesses.go. It is therefore enough
// that one member pledges not to do so for a short time, and a node starts a call only under such a pledge. A node that
// is taken for crashed has stopped starting calls, even if it has not noticed its isolation.
//
// Daemons run without calls, and an idle cluster should exchange no pledges. Their next owner waits instead, until the
// session of the removed node has expired.

// A node measures a pledge from its request, and the member from the arrival of that request. The duration of a pledge is
// the most that it adds to the failover after a crash.
const (
	// ShortPledge is the usual duration.
	ShortPledge = 100 * time.Millisecond
	// LongPledge is the longest duration.
	LongPledge = time.Second
)

// PledgeCovers reports whether a pledge that ends at the time end permits a call whose turn came at the time turn. The
// pledge may arrive later than both, so a slow network delays calls, but does not fail them.
func PledgeCovers(end, turn time.Time) bool { return turn.Before(end) }

// NextPledge returns the duration that a node should request. last is its previous result, which has the given age.
// needed is how long the previous pledge had to last until the latest one arrived.
//
// An overloaded node needs long pledges. Otherwise each call would wait for a round trip, and its queues would grow. Its
// round trips vary widely, so the pledges take a few seconds to become short again.
func NextPledge(last, age, needed time.Duration) time.Duration {
	return min(max(ShortPledge, 2*needed-ShortPledge, last-age/4), LongPledge)
}

// NeedsPledge reports whether other members could take a node for crashed. That requires one that decides and one that
// confirms. It also requires another leader, which is impossible if the node leads as the only voter.
func NeedsPledge(self member.NodeID, members []member.Member, leads bool, servers []voters.Server) bool {
	if leads && !slices.ContainsFunc(servers, func(s voters.Server) bool { return s.Voter && s.ID != self }) {
		return false
	}

	others := 0
	for i := 0; i < len(members) && others < 2; i++ {
		if m := &members[i]; m.ID != self && m.Status != member.Down {
			others++
		}
	}
	return others == 2
}

// Pledges records the pledges that a member has given, and the refused connections that it has reported. It is not
// safe for concurrent use.
type Pledges struct {
	self    member.NodeID
	session time.Duration

	given     map[member.NodeID]time.Time // the end of each pledge
	reported  map[member.NodeID]refusalReport
	inherited time.Time // the end of the overlap that the leader has reported when this node joined
	adopted   time.Time // the latest end of the pledges of members that were proved dead
	exiting   bool
}

// refusalReport is the latest report that a node refuses connections.
type refusalReport struct {
	// until is when the node's session has expired if the report has led to its removal. A renewal that the leader receives
	// in the meantime cancels the inquiry.
	until time.Time
	// generation is the one in which the node may have had shards, or 0.
	generation uint64
}

// NewPledges returns the record of the member self. session is the TTL of a session.
func NewPledges(self member.NodeID, session time.Duration) *Pledges {
	return &Pledges{self: self, session: session, given: map[member.NodeID]time.Time{}, reported: map[member.NodeID]refusalReport{}}
}

// withDrift extends a duration that another node measures, so that it also holds if the clock rates differ.
func withDrift(d time.Duration) time.Duration { return d + d/20 }

// Give records a pledge to a node, and returns its duration, or 0 if this member grants none. A member without a session
// grants none, because it may have been removed, and would then not be asked to confirm a crash.
func (p *Pledges) Give(now time.Time, to member.NodeID, wanted time.Duration, members []member.Member, hasSession bool) time.Duration {
	if !hasSession || p.exiting || p.hasReported(now, to) || !Knows(members, to) {
		return 0
	}

	granted := min(max(wanted, ShortPledge), LongPledge)

	if _, known := p.given[to]; !known {
		maps.DeleteFunc(p.given, func(_ member.NodeID, end time.Time) bool { return now.After(end) })
	}
	if end := now.Add(withDrift(granted)); end.After(p.given[to]) {
		p.given[to] = end
	}
	return granted
}

// Exit makes this member grant no more pledges, because they are void once it has left. It returns how long the member
// must stay until the earlier ones have expired.
func (p *Pledges) Exit(now time.Time) (stay time.Duration) {
	p.exiting = true
	for _, end := range p.given {
		stay = max(stay, end.Sub(now))
	}
	return stay
}

// Adopt records that a node was proved dead. A dead member is no witness, so this one keeps whatever it may have pledged.
func (p *Pledges) Adopt(now time.Time, id member.NodeID, members []member.Member) {
	if Knows(members, id) {
		p.adopted = now.Add(withDrift(LongPledge))
	}
}

// Report records that a node has refused a probe. It returns how long this member must wait before it acts on that or
// confirms it.
func (p *Pledges) Report(now time.Time, id member.NodeID, generation uint64, members []member.Member) time.Duration {
	maps.DeleteFunc(p.reported, func(_ member.NodeID, r refusalReport) bool { return now.After(r.until) })
	wait := max(0, p.given[id].Sub(now), p.adopted.Sub(now))

	// A member that is exiting has released its shards.
	if !slices.ContainsFunc(members, func(m member.Member) bool { return m.ID == id && m.Status != member.Exiting }) {
		generation = p.reported[id].generation
	}
	p.reported[id] = refusalReport{now.Add(wait + withDrift(p.session)), generation}
	return wait
}

func (p *Pledges) hasReported(now time.Time, id member.NodeID) bool {
	return now.Before(p.reported[id].until)
}

// Guarantors returns the members that this node may ask for a pledge, in order of preference. The list starts at the
// member first, or after this node. Leaving members come last, because they are about to stop granting pledges. It
// omits members that this node has reported, because they may have been removed without knowing it.
func (p *Pledges) Guarantors(now time.Time, members []member.Member, first member.NodeID) []member.Node {
	at := slices.IndexFunc(members, func(m member.Member) bool { return m.ID == first })
	if at < 0 {
		at = slices.IndexFunc(members, func(m member.Member) bool { return m.ID == p.self }) + 1
	}

	var staying, leaving []member.Node
	for i := range members {
		switch m := &members[(at+i)%len(members)]; {
		case m.ID == p.self || m.Status == member.Down || p.hasReported(now, m.ID):
		case m.Status == member.Leaving || m.Status == member.Exiting:
			leaving = append(leaving, m.Node)
		default:
			staying = append(staying, m.Node)
		}
	}
	return append(staying, leaving...)
}

// Overlap returns how long a node that was removed because of refused connections may still run its daemons. Every
// member that was a witness knows that. A new generation has its own wait for earlier sessions. With nil members, the
// result includes the nodes that have not been removed yet.
func (p *Pledges) Overlap(now time.Time, generation uint64, members []member.Member) time.Duration {
	left := max(0, p.inherited.Sub(now))
	for id, r := range p.reported {
		if r.generation == generation && !Knows(members, id) {
			left = max(left, r.until.Sub(now))
		}
	}
	return left
}

// Inherit records the leader's Overlap for a node that has just joined, and therefore was no witness.
func (p *Pledges) Inherit(now time.Time, overlap time.Duration) {
	p.inherited = now.Add(withDrift(overlap))
}
