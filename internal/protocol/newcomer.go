package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

const (
	// ClaimTries is the maximum number of times that a newcomer sends a claim whose outcome is unknown. If it
	// gave up earlier, it could be the only voter of a generation that never starts.
	ClaimTries = 11
	// ClaimPause is the delay between two attempts.
	ClaimPause = claimBackoff
	// FormingTimeout is how long the node with the lowest address may take to form the next generation after
	// the lease has expired. After that, any node may form it.
	FormingTimeout = 5 * time.Second
)

// Newcomer contains the information from which a node that is in no cluster decides whether to form one.
type Newcomer struct {
	Self member.Node
	// Row is the current claim.
	Row generation.Row
	// Ended means that the store proves that all sessions have ended, see generation.Row.Lock.
	Ended bool
	// Left is the time until the lease on the claim expires. Leased is false if the claim has no lease.
	Left   time.Duration
	Leased bool
	// Voters contains the results of probing the registered voters, after [Evidence.Weigh]. It is nil until
	// they have been probed.
	Voters map[member.NodeID]Evidence
	// Quiet means that the store confirms that the voters are silent, see generation.Silence.
	Quiet bool
}

// Forming is a newcomer's next action, or its reason to wait.
type Forming uint8

const (
	// ProbeVoters means that the voters of the claim have to be probed first.
	ProbeVoters Forming = iota
	// VoterAlive means that a voter responds, so its cluster may still be running.
	VoterAlive
	// VotersSilent means that some voters neither respond nor are proved dead.
	VotersSilent
	// VotersRefuse means that the voters refuse connections, but the store has not confirmed their silence.
	VotersRefuse
	// Resume means that this node already owns the claim, and forms the claimed generation.
	Resume
	// ClaimNext means that this node claims the next generation.
	ClaimNext
)

// Decide returns the next action. It relies on the claim to determine whether an earlier generation has stopped,
// because a new node has no other information about that generation.
func (n Newcomer) Decide() Forming {
	switch {
	case n.Row.OwnedBy(n.Self):
		return Resume
	case n.isVacant(), n.Leased && n.Left < 0:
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

// isVacant reports whether no node can have a session.
func (n Newcomer) isVacant() bool { return n.Row.Empty() || n.Ended }

// Held reports whether nodes of an earlier generation may still have sessions, so that the new
// one has to wait before it grants any.
func (n Newcomer) Held() bool { return n.Row.OwnedBy(n.Self) || !n.isVacant() }

// Claimed reports whether self has claimed next, given the result of a compare-and-swap. The claim may have
// succeeded even if swapped is false, because an earlier attempt whose reply was lost may have written it.
func Claimed(self member.Node, next, have generation.Row, swapped bool) bool {
	return swapped || (have.Generation == next.Generation && have.OwnedBy(self))
}

// Earlier reports whether the claim shows an earlier generation. overdue reports whether this node may form the
// next generation without waiting for the node with the lowest address. That is the case if the lease expired
// more than FormingTimeout ago, because that node has then probably failed. It is also the case if this node
// owns the claim, because all other nodes are then waiting for this one.
func (n Newcomer) Earlier() (earlier, overdue bool) {
	return n.Row.Generation > 0, n.Row.OwnedBy(n.Self) || (n.Leased && n.Left < -FormingTimeout)
}
