package protocol

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
)

func TestSuggestedMaxVoters(t *testing.T) {
	for name, tt := range map[string]struct {
		members, zones, want int
		change               func(first *member.Member)
	}{
		"six":               {members: 6, zones: 1},
		"seven":             {members: 7, zones: 1, want: 7},
		"two zones":         {members: 10, zones: 2, want: 9},
		"three zones":       {members: 9, zones: 3},
		"large":             {members: 100, zones: 1, want: 31},
		"leaving":           {members: 9, zones: 1, change: func(m *member.Member) { m.Status = member.Leaving }},
		"update":            {members: 9, zones: 1, change: func(m *member.Member) { m.AppVersion = "2" }},
		"few with the role": {members: 9, zones: 1, change: func(m *member.Member) { m.Roles = []string{"back"} }},
	} {
		members := make([]member.Member, tt.members)
		for i := range members {
			members[i] = node(member.NodeID(fmt.Sprint(i)), "", member.Up)
			members[i].Zone = fmt.Sprint(i % tt.zones)
		}
		if tt.change != nil {
			tt.change(&members[0])
		}

		if got := SuggestedMaxVoters(members, sbr.KeepMajority{Role: "back"}); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
