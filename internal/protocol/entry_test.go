package protocol

import (
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

func node(id member.NodeID, at string, s member.Status) member.Member {
	return member.Member{Node: member.Node{ID: id, Addr: at}, Status: s}
}

func TestLeaderAdmitsOneProcessPerAddress(t *testing.T) {
	members := []member.Member{node("a", "1", member.Up), node("b", "2", member.Down), node("c", "2", member.Joining)}
	for _, tt := range []struct {
		id    member.NodeID
		at    string
		want  Admission
		about member.NodeID
	}{
		{"d", "3", Admit, ""},
		{"a", "1", Admitted, "a"},
		{"b", "2", BeingRemoved, "b"},
		{"d", "2", ProveFirst, "c"},
	} {
		if got, about := Admits(members, member.Node{ID: tt.id, Addr: tt.at}); got != tt.want || about.ID != tt.about {
			t.Errorf("%s at %s: got %v about %q, want %v about %q", tt.id, tt.at, got, about.ID, tt.want, tt.about)
		}
	}
}

// twoMembers returns a table in which a and b are Up and a owns the only shard.
func twoMembers(t *testing.T) *table.Table {
	t.Helper()
	tab := table.New()
	apply(t, tab,
		table.Form{Generation: 1, Types: map[string]int{"x": 1}, Member: node("a", "1", member.Joining)}, table.SetStatus{ID: "a", Status: member.Up},
		table.Place{Ops: []placement.Op{{Kind: placement.Assign, Key: placement.Key{Type: "x"}, Node: "a"}}},
		table.Join{Member: node("b", "2", member.Joining)}, table.SetStatus{ID: "b", Status: member.Up})
	return tab
}

func apply(t *testing.T, tab *table.Table, cmds ...table.Command) {
	t.Helper()
	for _, c := range cmds {
		if _, err := tab.Apply(tab.Index+1, c); err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
	}
}

func TestMemberLeavesWhenItsShardsHaveMoved(t *testing.T) {
	tab := twoMembers(t)
	row, _ := tab.Shards.Get(placement.Key{Type: "x"})
	release := table.Place{Ops: []placement.Op{{Kind: placement.Release, Key: placement.Key{Type: "x"}, Epoch: row.Epoch}}}
	if got := Leaves(table.New(), "a"); got != BetweenTables {
		t.Errorf("got %v without a table, want %v", got, BetweenTables)
	}

	for _, tt := range []struct {
		after table.Command
		want  Leaving
	}{
		{table.SetStatus{ID: "b", Status: member.Leaving}, Stays},
		{table.SetStatus{ID: "a", Status: member.Leaving}, ShardsStay},
		{table.Join{Member: node("c", "3", member.Joining)}, ShardsMove},
		{release, OwnsNothing},
		{table.SetStatus{ID: "a", Status: member.Exiting}, Exits},
		{table.SetStatus{ID: "a", Status: member.Removed}, HasLeft},
	} {
		apply(t, tab, tt.after)
		if got := Leaves(tab, "a"); got != tt.want {
			t.Errorf("after %+v: got %v, want %v", tt.after, got, tt.want)
		}
	}
}

func TestMemberCanAskOnlyForItself(t *testing.T) {
	tab := twoMembers(t)
	row, _ := tab.Shards.Get(placement.Key{Type: "x"})
	release := []placement.Op{{Kind: placement.Release, Key: placement.Key{Type: "x"}, Epoch: row.Epoch}}
	for _, tt := range []struct {
		name    string
		r       Request
		refused Refused // without the reason
		changes bool
	}{
		{"its own shard", Request{ID: "a", Releases: release}, Refused{}, false},
		{"the shard of another", Request{ID: "b", Releases: release}, Refused{Final: true}, false},
		{"its next status", Request{ID: "a", Status: member.Leaving}, Refused{}, true},
		{"the status that it has", Request{ID: "a", Status: member.Up}, Refused{}, false},
		{"a status that only the leader gives", Request{ID: "a", Status: member.Removed}, Refused{Final: true}, true},
		{"no member", Request{ID: "c", Status: member.Leaving}, Refused{Gone: true}, false},
	} {
		got, changes := tt.r.Check(tab)
		if why := got.Why; (why != "") != (tt.refused != Refused{}) {
			t.Errorf("%s: got the reason %q", tt.name, why)
		}
		got.Why = ""
		if got != tt.refused || (got == (Refused{}) && changes != tt.changes) {
			t.Errorf("%s: got %+v, changes %v, want %+v, changes %v", tt.name, got, changes, tt.refused, tt.changes)
		}
	}
}

func TestLaterTermIsNewsOfLeader(t *testing.T) {
	a, b, none := member.Node{ID: "a", Addr: "1"}, member.Node{ID: "b", Addr: "2"}, member.Node{}
	for _, tt := range []struct {
		known     member.Node
		knownTerm uint64
		n         member.Node
		term      uint64
		want      bool
	}{
		{a, 5, b, 6, true},
		{a, 5, none, 6, true},
		{none, 5, a, 5, true},
		{a, 5, a, 5, false},
		{a, 5, none, 5, false},
		{a, 5, b, 4, false},
	} {
		if got := IsNews(tt.known, tt.knownTerm, tt.n, tt.term); got != tt.want {
			t.Errorf("%q in term %d after %q in term %d: got %v, want %v", tt.n.ID, tt.term, tt.known.ID, tt.knownTerm, got, tt.want)
		}
	}
}

func TestVoteNeeded(t *testing.T) {
	// The members are voters that are up (u), leaving (l) or silent (s), and non-voters (n).
	for _, tt := range []struct {
		members      string
		served, want bool
	}{
		{"luu", true, false},
		{"lluuu", true, false},
		{"lll", true, false},
		{"lu", true, true},
		{"llluunnn", true, true},
		{"lus", false, true},
		{"lss", true, true},
		{"lss", false, false},
	} {
		var members []member.Member
		probed := map[member.NodeID]Evidence{}
		for i, kind := range tt.members {
			m := node(member.NodeID(rune('a'+i)), "", member.Up)
			if kind == 'l' {
				m.Status = member.Leaving
			}
			if e, votes := map[rune]Evidence{'u': Alive, 'l': Alive, 's': Silent}[kind]; votes {
				probed[m.ID] = e
			}
			members = append(members, m)
		}

		if got := VoteNeeded(members, probed, tt.served); got != tt.want {
			t.Errorf("got %v, want %+v", got, tt)
		}
	}
}
