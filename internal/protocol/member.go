package protocol

import "github.com/holdfast-go/holdfast/cluster/member"

// This file defines how the machines of a member communicate with each other.

// Part identifies one of a member's machines. The effects of each part are executed separately, because the
// parts have different lifetimes and must not block each other. For example, a command that a leader issued in
// one term must not be committed in its next term, and a renewal must not wait for a command.
type Part uint8

const (
	// OfProcess is FailureDetector, which lives as long as the process.
	OfProcess Part = iota + 1
	// WithoutSession is Recovery, which lives as long as the process.
	WithoutSession
	// OfGeneration is Session, which lives for one generation.
	OfGeneration
	// OfTerm is Leader, which lives for one term in which this node leads.
	OfTerm
)

// Passed converts an effect that is meant for another part of the same member into an event for that part. The
// caller executes such an effect by delivering the event. For all other effects, Passed returns 0 and nil.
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

// IsNews reports whether the information that n leads in term supersedes the information that known leads in
// knownTerm. Information from a later term always does, even if n is empty because there is no leader.
func IsNews(known member.Node, knownTerm uint64, n member.Node, term uint64) bool {
	return term > knownTerm || (term == knownTerm && n.ID != "" && n != known)
}
