package sbr

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Event is an input of a [Resolver].
//
//sumtype:decl
type Event interface{ event() }

// Events of a [Resolver].
type (
	// MemberChanged means that a member is new or has another status.
	MemberChanged struct{ Member Member }
	// MemberRemoved means that a member was removed from the table.
	MemberRemoved struct{ ID member.NodeID }
	// BecameUnreachable means that a node on this side cannot reach the member any
	// more.
	BecameUnreachable struct{ Member Member }
	// BecameReachable means that all nodes on this side reach the member again.
	BecameReachable struct{ Member Member }
	// ObservationsChanged replaces all observations.
	ObservationsChanged struct{ Observations []Observation }
	// SeenChanged replaces the set of members known to hold the current view.
	SeenChanged struct{ Seen []member.NodeID }
	// LeaderChanged means that the node considers ID the leader of its side, "" for
	// none.
	LeaderChanged struct{ ID member.NodeID }
	// CenterUnreachable means that no member of another data centre can be reached. No
	// member is downed for that.
	CenterUnreachable struct{ Center string }
	// ShutOut means that another node permanently refuses to talk to this one.
	ShutOut struct{ By member.NodeID }
	// LeaseResult is the reply to the [AcquireLease] with the same Attempt.
	LeaseResult struct {
		Attempt uint64
		Held    bool
	}
	// LeaseLost means that the node no longer holds the lease.
	LeaseLost struct{}
	// ReleaseResult is the reply to [ReleaseLease].
	ReleaseResult struct{ Released bool }
	// Tick tells the resolver that time has passed. The caller must send one every
	// second, and an extra one at the time that each [Wait] effect specifies.
	Tick struct{}
)

func (MemberChanged) event()       {}
func (MemberRemoved) event()       {}
func (BecameUnreachable) event()   {}
func (BecameReachable) event()     {}
func (ObservationsChanged) event() {}
func (SeenChanged) event()         {}
func (LeaderChanged) event()       {}
func (CenterUnreachable) event()   {}
func (ShutOut) event()             {}
func (LeaseResult) event()         {}
func (LeaseLost) event()           {}
func (ReleaseResult) event()       {}
func (Tick) event()                {}

// Effect is an instruction from a [Resolver].
//
//sumtype:decl
type Effect interface{ effect() }

// Effects of a [Resolver].
type (
	// Down asks the caller to down the members in Decision.Down, in that order. The
	// resolver repeats the request until those members have been removed. Downing a
	// member twice is harmless.
	Down struct{ Decision Decision }
	// AcquireLease asks to acquire the lease, and to reply with a [LeaseResult].
	AcquireLease struct{ Attempt uint64 }
	// ReleaseLease asks to release the lease, and to reply with a [ReleaseResult].
	ReleaseLease struct{}
	// Wait asks for a [Tick] at Until, or as soon as possible after it.
	Wait struct{ Until time.Time }
	// Notice is information for people. Text is one line.
	Notice struct {
		Kind NoticeKind
		Text string
	}
)

func (Down) effect()         {}
func (AcquireLease) effect() {}
func (ReleaseLease) effect() {}
func (Wait) effect()         {}
func (Notice) effect()       {}

// NoticeKind identifies the subject of a [Notice].
type NoticeKind uint8

const (
	// Waiting: members are unreachable, and a decision follows after StableAfter.
	Waiting NoticeKind = iota + 1
	// Changed: the set of unreachable members changed, so the wait restarted.
	Changed
	// Healed: all members are reachable again.
	Healed
	// TooManyMembers: the cluster outgrew its static quorum.
	TooManyMembers
	// OtherCenter: another data centre cannot be reached.
	OtherCenter
	// LeaseWait: a decision waits for the lease.
	LeaseWait
)
