package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Evidence is the result of a probe.
type Evidence uint8

const (
	// Silent means that there was no response, which proves nothing.
	Silent Evidence = iota
	// Alive means that the process responds.
	Alive
	// ProvedDead means that another process is listening on the node's port, or that the platform reports that
	// the node has exited.
	ProvedDead
	// Refuses means that the connection was refused. Either the process has ended, or something
	// between the two nodes rejects connections.
	Refuses
)

// Weigh returns e, except that a refused connection counts as Silent unless such evidence is trusted.
func (e Evidence) Weigh(trustRefusals bool) Evidence {
	if e == Refuses && !trustRefusals {
		return Silent
	}
	return e
}

// idSet is a sorted set of at most maxDead ids. Changes return a copy, so a set can be shared.
type idSet []member.NodeID

func (s idSet) has(id member.NodeID) bool {
	_, found := slices.BinarySearch(s, id)
	return found
}

func (s idSet) with(id member.NodeID) idSet {
	i, found := slices.BinarySearch(s, id)
	if found || len(s) >= maxDead {
		return s
	}
	return slices.Concat(s[:i], idSet{id}, s[i:])
}

func (s idSet) without(id member.NodeID) idSet {
	i, found := slices.BinarySearch(s, id)
	if !found {
		return s
	}
	return slices.Concat(s[:i], s[i+1:])
}

// IsDead reports whether a node is proved dead or is one of [FailureDetector.Refusing]. The witnesses may not
// have confirmed the refusal.
func (d *FailureDetector) IsDead(id member.NodeID) bool { return d.dead.has(id) || d.refusing.has(id) }

// Proved returns the nodes that are proved dead, in order. Only these are reported to other nodes.
// The caller must not modify the slice.
func (d *FailureDetector) Proved() []member.NodeID { return d.dead }

// Refusing returns the nodes whose latest probe was refused, in order. It is empty unless refusals
// are trusted. The caller must not modify the slice.
func (d *FailureDetector) Refusing() []member.NodeID { return d.refusing }

// applyEvidence updates the belief about a node with the result of a probe. x is nil if the node is not a
// member.
func (d *FailureDetector) applyEvidence(f *Facts, x *suspicion, id member.NodeID, e Evidence, proof string) {
	switch {
	case id == d.Self:
	case e == Alive:
		d.discardEvidence(f, x, id)
	case d.dead.has(id): // a proof outranks refusals and silence
		d.believeDead(f, x, "proved earlier")
	case e == ProvedDead:
		d.dead, d.refusing = d.dead.with(id), d.refusing.without(id)
		d.believeDead(f, x, proof)
	case e.Weigh(d.TrustRefusals && (x == nil || !x.falselyRefused)) == Refuses:
		d.refusing = d.refusing.with(id)
		if x != nil {
			x.firstRefused = trueSince(x.firstRefused, true, f.Now)
		}
	default:
		d.discardEvidence(f, x, id)
	}
}

// believeDead starts to report the death of a member.
func (d *FailureDetector) believeDead(f *Facts, x *suspicion, proof string) {
	if x == nil || (x.proof != "" && x.witnesses == 0) {
		return
	}
	if x.proof == "" {
		d.emit(Noticed{x.node, Death, proof})
	}
	x.proof, x.ref, x.witnesses, x.next = proof, 0, 0, f.Now
}

// discardEvidence discards all evidence that a node is dead.
func (d *FailureDetector) discardEvidence(f *Facts, x *suspicion, id member.NodeID) {
	d.dead, d.refusing = d.dead.without(id), d.refusing.without(id)
	if e := d.election; e != nil && e.dead.ID == id {
		d.election = nil
	}
	if x != nil {
		d.retractBelief(f, x)
	}
}

// retractBelief cancels an inquiry and the belief that a member is dead. The member is probed again.
func (d *FailureDetector) retractBelief(f *Facts, x *suspicion) {
	if e := d.election; e != nil && e.dead.ID == x.node.ID {
		d.election = nil
	}
	if x.proof != "" {
		d.emit(Noticed{Node: x.node, News: Revived})
	}
	if x.proof != "" || x.witnesses > 0 {
		x.proof, x.ref, x.witnesses, x.next = "", 0, 0, f.Now.Add(x.backoff)
	}
	x.firstConfirmed = time.Time{}
}

// onHeard handles a message from a node. A message that arrives right after a refused connection may have been sent
// before a crash. A later one shows that refused connections are false evidence for this node.
func (d *FailureDetector) onHeard(f *Facts, id member.NodeID) {
	x := d.findSuspicion(id)
	if x != nil && since(x.firstRefused, f.Now) > maxBackoff {
		x.falselyRefused = true
	}
	d.discardEvidence(f, x, id)
}

// onReported probes the members that another member lists as dead. The list itself proves nothing.
func (d *FailureDetector) onReported(f *Facts, e Reported) {
	if !Knows(f.Members, e.By) {
		return
	}
	for i := range f.Members {
		if m := &f.Members[i]; idSet(e.Dead).has(m.ID) {
			d.suspect(f, m.Node)
		}
	}
}
