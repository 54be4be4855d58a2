package protocol

import (
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/sbr"
)

// maxSuggestedVoters limits the suggestion, because each voter costs the leader processor time.
const maxSuggestedVoters = 31

// SuggestedMaxVoters returns a value for voters.Rule.Max that lets the members vote. It returns 0 if they are in three
// or more zones, if they are changing, or if the setting would have no effect.
func SuggestedMaxVoters(members []member.Member, strategy sbr.Strategy) int {
	zones := map[string]bool{}
	for _, m := range members {
		zones[m.Zone] = true
		if len(zones) >= 3 || m.Status != member.Up || m.AppVersion != members[0].AppVersion {
			return 0
		}
	}

	rule := voters.For(strategy)
	rule.Max = maxSuggestedVoters
	n := len(rule.Choose(members, func(member.NodeID) bool { return false }))
	if n <= voters.Count(len(members), len(zones)) {
		return 0
	}
	return n
}
