package election

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func TestSelectWitnesses(t *testing.T) {
	for _, test := range []struct {
		members, limit int
		voters         []member.NodeID
		polled, needed int
	}{
		{7, 0, []member.NodeID{"1", "3", "6"}, 3, 2},
		{7, 0, []member.NodeID{"1", "3", "removed"}, 2, 2},
		{2, 0, nil, 2, 2},
		{7, 0, nil, 7, 6},
		{100, 0, nil, 9, 8},
		{100, 7, nil, 9, 8},
		{20, 19, nil, 19, 18},
	} {
		var members []member.Member
		for i := range test.members {
			members = append(members, member.Member{Node: member.Node{ID: member.NodeID(fmt.Sprint(i))}, Status: member.Up})
		}
		if witnesses, needed := selectWitnesses(members, test.voters, test.limit); len(witnesses) != test.polled || needed != test.needed {
			t.Errorf("got %d of %d, want %+v", needed, len(witnesses), test)
		}
	}
}
