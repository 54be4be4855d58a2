package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// This file decides when refused connections are treated as a crash. A crashed process refuses the connections
// of all nodes, so every other member must confirm as a witness that it is refused, too. A round of such requests is an
// inquiry, and two inquiries must succeed. If all witnesses are refused by a node that is still
// running, that node has lost all its connections. Between the two inquiries, it either connects to a member,
// which then reports that it is alive, or suspends its own session. If it notices nothing, the rule in pledges.go stops it.

const (
	// Grace is the time between the two inquiries.
	Grace = 25 * time.Millisecond
	// lingerAfter is how long a probe may go without a result before later refusals are suspicious.
	// A crash closes the port and all connections together. Behind a firewall, idle connections stay
	// open, and the node may not have noticed anything.
	lingerAfter = 150 * time.Millisecond
	// maxContacts is the number of members, besides the leader, that a node tries to reach after one
	// of its connections broke.
	maxContacts = 3
)

type (
	// AskWitness is an effect of FailureDetector. It asks a member to probe a node and to reply with the result of
	// [FailureDetector.Confirms]. Its result is Testified. All effects of an inquiry have the same Ref.
	AskWitness struct {
		Ref       Ref
		To, About member.Node
	}
	// Testified is the result of AskWitness. Confirms is false if there was no reply, or if the member runs a
	// release that does not know the request.
	Testified struct {
		Ref      Ref
		Confirms bool
	}
	// Broken reports that an established connection with a node broke.
	Broken struct{ member.Node }
)

// Confirms reports whether this node, as a witness, agrees that a member has crashed. e is the
// result of a probe that started after the request arrived.
func (d *FailureDetector) Confirms(id member.NodeID, e Evidence) bool {
	x := d.findSuspicion(id)
	// A refusal does not count if the member has sent messages despite refusals, or if an earlier probe went
	// unanswered, which suggests a firewall; see lingerAfter.
	return e == ProvedDead || (e.Weigh(d.TrustRefusals) == Refuses && (x == nil || (!x.falselyRefused && !x.lingered)))
}

// askWitnesses asks all other members about a member that has just refused a probe. Only a node that
// would act on the result asks: the leader, or a voter that would replace the refusing leader.
func (d *FailureDetector) askWitnesses(f *Facts, x *suspicion) {
	if x.lingered || (x.proof == "" && since(x.firstRefused, f.Now) > d.Session) {
		return // its session expires instead
	}
	switch leader := f.Leader.ID; {
	case leader == d.Self:
	case leader != "" && leader != x.node.ID:
		d.emit(Tell{d.nextRef(), f.Leader, x.node})
		return
	case !slices.ContainsFunc(servers(f), func(s voters.Server) bool { return s.Voter && s.ID == d.Self }):
		return
	}

	witnesses := slices.DeleteFunc(d.otherLiveMembers(f), func(n member.Node) bool { return n.ID == x.node.ID })
	if len(witnesses) == 0 {
		d.retractBelief(f, x)
		x.lingered = true // the member needs no pledge, so a witness that joins later must not count
		return
	}

	x.ref, x.witnesses = d.nextRef(), len(witnesses)
	for _, n := range witnesses {
		d.emit(AskWitness{x.ref, n, x.node})
	}
}

// onTestified counts the reply of a witness.
func (d *FailureDetector) onTestified(f *Facts, e Testified) {
	i := slices.IndexFunc(d.suspicions, func(x *suspicion) bool { return x.ref == e.Ref })
	if i < 0 {
		return // the inquiry has already failed
	}
	x := d.suspicions[i]
	if !e.Confirms {
		d.retractBelief(f, x)
		return
	}

	x.witnesses--
	if x.witnesses > 0 {
		return
	}
	x.ref, x.firstConfirmed = 0, trueSince(x.firstConfirmed, true, f.Now)

	// The member counts as dead only after an inquiry whose probe started at least Grace after the first success.
	if second := x.firstConfirmed.Add(Grace); x.probed.Before(second) {
		x.next = second
		return
	}
	x.confirmed, x.next = f.Now, f.Now
	d.believeDead(f, x, "it refuses the connections of all members")
}

// otherLiveMembers returns the other members that are neither down nor proved dead, starting after this node.
func (d *FailureDetector) otherLiveMembers(f *Facts) []member.Node {
	at := slices.IndexFunc(f.Members, func(m member.Member) bool { return m.ID == d.Self })
	var out []member.Node
	for i := range f.Members {
		if m := &f.Members[(at+1+i)%len(f.Members)]; m.ID != d.Self && m.Status != member.Down && !d.dead.has(m.ID) {
			out = append(out, m.Node)
		}
	}
	return out
}

// onBroken reports a broken connection to a few members, to find out whether this node is isolated. A member that
// receives the report has a connection with this node, so it will not confirm that this node refuses
// connections.
func (d *FailureDetector) onBroken(f *Facts, n member.Node) {
	if d.suspect(f, n) == nil || !d.TrustRefusals || len(d.contacting) >= maxSuspicions {
		return
	}
	contacts := d.otherLiveMembers(f)
	if len(contacts) < 2 {
		return // without a witness, this node keeps its shards until its session has expired
	}

	contacts = contacts[:min(len(contacts), maxContacts)]
	if l := f.Leader; l.ID != "" && l.ID != d.Self && !slices.Contains(contacts, l) {
		contacts = append(contacts, l)
	}
	ref := d.nextRef()
	d.contacting[ref] = len(contacts)
	for _, to := range contacts {
		d.emit(Tell{ref, to, n})
	}
}

// onContactResult suspends this node's session if no member has received the report of a broken
// connection. The next confirmed renewal restores the session.
func (d *FailureDetector) onContactResult(e Done) {
	switch left := d.contacting[e.Ref]; {
	case left == 0:
	case e.OK:
		delete(d.contacting, e.Ref)
	case left > 1:
		d.contacting[e.Ref]--
	default:
		delete(d.contacting, e.Ref)
		d.emit(Suspend{})
	}
}
