package protocol

import "github.com/holdfast-go/holdfast/cluster/member"

// This file shows how the parts of a member work together.

// Part is a state machine of a member. Each has effects of its own, because they end at
// different times: a command that a leader has decided in one term must not be committed
// in its next one, and a renewal must not wait for a command.
type Part uint8

const (
	// OfProcess are Doubts, which last as long as the process.
	OfProcess Part = iota + 1
	// WithoutSession is Alone, which lasts as long as the process.
	WithoutSession
	// OfGeneration is the Session in a generation.
	OfGeneration
	// OfTerm is the Leader in a term, while this node leads.
	OfTerm
)

// Passed returns the event that an effect of one part is for another part of the same
// member, if it is one. The runner passes it on and has nothing else to do.
func Passed(e Effect) (to Part, event Event) {
	switch e := e.(type) {
	case Trouble, Dissolved:
		return WithoutSession, Tick{}
	case Suspend:
		return OfGeneration, e
	case Certify:
		return OfTerm, Died{ID: e.ID, Proof: e.Proof, Since: e.Since}
	case Probe:
		return OfProcess, Suspect{Node: e.Node, Mute: true}
	}
	return 0, nil
}

// IsNews reports whether a message that n leads in a term is newer than what a node has heard
// last: that known leads, in knownTerm. In a later term even the message that no node leads is.
func IsNews(known member.Node, knownTerm uint64, n member.Node, term uint64) bool {
	return term > knownTerm || term == knownTerm && n.ID != "" && n != known
}
