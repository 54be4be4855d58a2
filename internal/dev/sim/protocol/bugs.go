package protocol

// Bugs are mistakes that a history is run with, to see that the checks find
// them. They live in the simulated shell and its surroundings: the packages that
// are tested have no switch.
type Bugs struct {
	// These keep in-memory states in a new generation although it is lossy, or although the shard has left its owner
	// and returned.
	KeepAfterLossy, KeepAfterReturn bool

	NoSession        bool // entities run without a session
	NoQuorum         bool // renewals are confirmed without a quorum
	NoFloor          bool // a new leader does not wait for older leaders' sessions
	NoFence          bool // the journal takes writes under any token
	NoActivation     bool // the fence compares generation and epoch only
	NoClaim          bool // an owner reads and writes without a claim
	Unregistered     bool // voters change before the row says so
	NoProof          bool // whoever does not answer counts as dead
	NoLossyWait      bool // sessions are granted at once after a lossy recovery
	StateOnly        bool // a successor is formed from the table without the log
	NoTarget         bool // raft messages do not name their target
	Drift            bool // clocks drift five times as much as allowed
	LeaseFromAnswer  bool // a session is counted from the answer
	ExpireUnseen     bool // a session counts before its owner has seen its shards go
	PushGap          bool // a push is applied although something is missing before it
	NoSuccessorFloor bool // a successor does not wait for sessions that its predecessor confirmed last
	NoRecords        bool // the journal forgets command ids
	NoPlace          bool // the journal does not compare the place of an event
	DoubtDenied      bool // a write in doubt is said not to have run
	NeverGivesUp     bool // a node waits for a quorum for ever
	BrokenPromise    bool // who promised takes part again
	HeardTooLate     bool // a session is ended although it was renewed since its member was judged
	OwnVoters        bool // a claim is judged by the own configuration and not by the row
	RefusalProves    bool // a refused connection is a proof of death
	LeaverClaims     bool // a node that is leaving claims a generation

	// Of the witnesses of a refusal:
	AbsentWitnessAgrees bool // a member that cannot be asked counts as confirming
	LanesIgnored        bool // a refusal counts although the node has an open connection
	BreakUnnoticed      bool // a node does not check whether it is isolated when a connection breaks

	// Of pledges:
	NoPledge      bool // a node starts calls without a pledge
	PledgeIgnored bool // a member confirms a crash despite its pledge
	NoDaemonWait  bool // daemons start before the session of a refused node has expired

	// Of the lease on the row:
	ShortWatch      bool // a newcomer does not wait for all of the lease
	NoDriftWatch    bool // a newcomer waits for the lease, and for no difference of clocks
	TouchFromAnswer bool // a leader counts its lease from the answer of the store
	LastTry         bool // a leader counts a touch that was repeated from its last try
	BlindSuccessor  bool // a new leader takes the lease for renewed
	OldVoter        bool // the row promises a lease although a voter does not know of it
	LongHeir        bool // who inherits a lease keeps it for longer than it would promise itself
	HastySurvivor   bool // survivors do not wait for all of the lease
	FreeTooLong     bool // a leader that promises a lease keeps it only once the store has answered

	// What the present release does:
	NoLease      bool // nobody touches the row, and newcomers wait for proofs
	FrozenCounts bool // a node counts the time for which it was frozen as time alone
	AlwaysFirst  bool // the rule for the first start is applied to every start
	LateIsLost   bool // the confirmation of a renewal that comes late does not count
	LeavingDowns bool // a leader that leaves downs silent members until it is the last
	NoVoteWait   bool // a voter exits although the others need its vote
}

// Mutation is a bug with its name.
type Mutation struct {
	Name string
	Bugs Bugs
	// Script that brings it out, "" for none.
	Script string
}

// Mutations are the bugs that the checks must find.
func Mutations() []Mutation {
	return []Mutation{
		{"no session check", Bugs{NoSession: true}, ""},
		{"renewal acknowledged without quorum", Bugs{NoQuorum: true}, ""},
		{"no wait of a new leader", Bugs{NoFloor: true}, ""},
		{"states are kept after a lossy change", Bugs{KeepAfterLossy: true}, ""},
		{"states are kept after their shard has returned", Bugs{KeepAfterReturn: true}, ""},
		{"no fence", Bugs{NoFence: true}, ""},
		{"fence without activation count", Bugs{NoActivation: true}, ""},
		{"no claim", Bugs{NoClaim: true}, ""},
		{"voter change not registered first", Bugs{Unregistered: true}, ""},
		{"generation forced without proof", Bugs{NoProof: true}, ""},
		{"no wait after a lossy recovery", Bugs{NoLossyWait: true}, ""},
		{"rebuild from a state snapshot", Bugs{StateOnly: true}, ""},
		{"no target incarnation on the wire", Bugs{NoTarget: true}, ""},
		{"drift beyond the bound", Bugs{Drift: true}, ""},
		{"session counted from the answer", Bugs{LeaseFromAnswer: true}, ""},
		{"session counts before its end was seen", Bugs{ExpireUnseen: true}, ""},
		{"a push with a gap is applied", Bugs{PushGap: true}, ""},
		{"no wait of a successor", Bugs{NoSuccessorFloor: true}, ""},
		{"command ids are forgotten", Bugs{NoRecords: true}, ""},
		{"a request that arrives twice is done twice", Bugs{NoPlace: true}, ""},
		{"a write in doubt is said not to have run", Bugs{DoubtDenied: true}, ""},
		{"nobody ever gives up", Bugs{NeverGivesUp: true}, ""},
		{"a promise is broken", Bugs{BrokenPromise: true}, ""},
		{"a session is ended that was renewed since", Bugs{HeardTooLate: true}, ""},
		{"a claim is judged by the own voters", Bugs{OwnVoters: true}, ""},
		{"a refusal proves a death", Bugs{RefusalProves: true}, ""},
		{"a leaving node claims a generation", Bugs{LeaverClaims: true}, ""},
		{"an unreachable witness confirms a refusal", Bugs{AbsentWitnessAgrees: true}, RefusedPaths},
		{"a refusal counts despite an open connection", Bugs{LanesIgnored: true}, RefusedMember},
		{"an isolated node keeps its session", Bugs{BreakUnnoticed: true}, RefusedMember},
		{"calls start without a pledge", Bugs{NoPledge: true}, RefusedUnnoticed},
		{"a crash is confirmed despite a pledge", Bugs{PledgeIgnored: true}, RefusedUnnoticed},
		{"daemons start while a refused node has a session", Bugs{NoDaemonWait: true}, RefusedUnnoticed},
		{"newcomer counts too short", Bugs{ShortWatch: true}, Starved},
		{"survivors count too short", Bugs{HastySurvivor: true}, Outwaited},
		{"newcomer allows for no drift", Bugs{NoDriftWatch: true}, Starved},
		{"leader counts its lease from the answer", Bugs{TouchFromAnswer: true}, Starved},
		{"a repeated touch counts from its last try", Bugs{LastTry: true}, Starved},
		{"new leader takes the lease for renewed", Bugs{BlindSuccessor: true}, Starved},
		{"a longer lease is inherited in full", Bugs{LongHeir: true}, Starved},
		{"a first lease binds from the answer", Bugs{FreeTooLong: true}, Starved},
		{"lease promised with an old voter", Bugs{OldVoter: true}, Starved},
	}
}
