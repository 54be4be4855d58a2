package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/generation"
	"github.com/holdfast-go/holdfast/cluster/member"
)

const (
	// ClaimTries is how often a newcomer sends the same claim until its outcome is known. If it
	// gave up earlier, it could be the only voter of a generation that never starts.
	ClaimTries = 11
	// ClaimPause is the time between two tries.
	ClaimPause = claimBackoff
	// FormingTimeout is how long the node with the lowest address may take to form the next
	// generation after the lease has run out. After that, any node may form it.
	FormingTimeout = 5 * time.Second
)

// Newcomer is what a node in no cluster knows when it is to form one.
type Newcomer struct {
	Self member.Node
	// Row is the claim as it is now.
	Row generation.Row
	// Ended means that the store proves that all sessions have ended, see generation.Row.Lock.
	Ended bool
	// Left is the time until the lease on the claim has run out, and Leased is false when the
	// claim promises none.
	Left   time.Duration
	Leased bool
	// Voters has the weighed results of probing the registered voters. It is nil before the probes.
	Voters map[member.NodeID]Evidence
	// Quiet means that the store confirms that the voters are silent, see generation.Silence.
	Quiet bool
}

// Forming is what a newcomer does next.
type Forming uint8

const (
	// ProbeVoters means that the voters of the claim have to be probed first.
	ProbeVoters Forming = iota
	// VoterAlive means that one of them answers, so that its cluster may continue.
	VoterAlive
	// VotersSilent means that some neither answer nor are proved dead.
	VotersSilent
	// VotersRefuse means that they refuse connections, but the store has not confirmed their silence.
	VotersRefuse
	// Resume means that the claim is this node's own: it forms that generation.
	Resume
	// ClaimNext means that this node claims the next generation.
	ClaimNext
)

// Decide returns what to do next. Only the claim shows whether an earlier generation is over,
// because a new node has no other source about it.
func (n Newcomer) Decide() Forming {
	switch {
	case n.Row.OwnedBy(n.Self):
		return Resume
	case n.vacant(), n.Leased && n.Left < 0:
		return ClaimNext
	case n.Voters == nil:
		return ProbeVoters
	}
	for _, v := range n.Row.Registered() {
		if n.Voters[v.ID] == Alive {
			return VoterAlive
		}
	}
	switch {
	case n.Row.Over(func(id member.NodeID) bool { return n.Voters[id] == ProvedDead }):
		return ClaimNext
	case !n.Row.Over(func(id member.NodeID) bool { return n.Voters[id] == ProvedDead || n.Voters[id] == Refuses }):
		return VotersSilent
	case n.Quiet:
		return ClaimNext
	}
	return VotersRefuse
}

// vacant reports whether no node can have a session.
func (n Newcomer) vacant() bool { return n.Row.Empty() || n.Ended }

// Held reports whether nodes of an earlier generation may still have sessions, so that the new
// one has to wait before it grants any.
func (n Newcomer) Held() bool { return n.Row.OwnedBy(n.Self) || !n.vacant() }

// Claimed reports whether a node has made its claim, from the answer to a swap. An earlier
// try, whose answer was lost, may have made it.
func Claimed(self member.Node, next, have generation.Row, swapped bool) bool {
	return swapped || have.Generation == next.Generation && have.OwnedBy(self)
}

// Earlier returns what the claim says of earlier generations: whether there was one, and whether
// this node need not wait for the one with the lowest address. That one has probably failed if the
// lease ran out long ago. And if the claim is this node's own, it keeps all others waiting.
func (n Newcomer) Earlier() (earlier, overdue bool) {
	return n.Row.Generation > 0, n.Row.OwnedBy(n.Self) || n.Leased && n.Left < -FormingTimeout
}
