package voters

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// members makes A, B, C, … by age: "ua" is Up in zone a.
func members(spec ...string) []member.Member {
	statuses := map[byte]member.Status{'j': member.Joining, 'u': member.Up, 'l': member.Leaving, 'e': member.Exiting, 'd': member.Down}
	var out []member.Member
	for i, s := range spec {
		out = append(out, member.Member{Node: node(rune('A' + i)), Status: statuses[s[0]], Zone: s[1:], JoinedAt: uint64(i + 1)})
	}
	return out
}

func node(name rune) member.Node {
	return member.Node{ID: member.NodeID(name), Addr: fmt.Sprintf("10.0.0.%d:25520", name-'A'+1)}
}

// servers makes a configuration: upper case votes, lower case does not.
func servers(spec string) []Server {
	var out []Server
	for _, r := range spec {
		if r >= 'a' {
			out = append(out, Server{Node: node(r - 'a' + 'A')})
		} else {
			out = append(out, Server{Node: node(r), Voter: true})
		}
	}
	return out
}

func TestVoterCount(t *testing.T) {
	for _, tt := range []struct{ members, zones, want int }{
		{0, 0, 0}, {1, 1, 1}, {2, 2, 2}, {3, 3, 3}, {4, 3, 3}, {5, 3, 5}, {6, 6, 5}, {7, 3, 5}, {7, 4, 7}, {30, 3, 5}, {30, 5, 7},
	} {
		if got := Count(tt.members, tt.zones); got != tt.want {
			t.Errorf("%d members in %d zones: got %d, want %d", tt.members, tt.zones, got, tt.want)
		}
	}
}

func TestVotersDependOnSizeZonesAndAge(t *testing.T) {
	tests := []struct {
		name    string
		members []member.Member
		voting  string
		want    []member.NodeID
	}{
		{"one", members("ua"), "", []member.NodeID{"A"}},
		{"both of two vote", members("ua", "ub"), "", []member.NodeID{"A", "B"}},
		{"four have three", members("ua", "ub", "uc", "ua"), "", []member.NodeID{"A", "B", "C"}},
		{"six have five", members("u", "u", "u", "u", "u", "u"), "", []member.NodeID{"A", "B", "C", "D", "E"}},
		{"zones before age", members("ua", "ua", "ua", "ub", "uc"), "", []member.NodeID{"A", "D", "E", "B", "C"}},
		{"three of four in two zones", members("ua", "ua", "ua", "ub"), "", []member.NodeID{"A", "D", "B"}},
		{"seven beyond three zones", members("ua", "ub", "uc", "ud", "ua", "ub", "uc", "ud"), "", []member.NodeID{"A", "B", "C", "D", "E", "F", "G"}},
		{"present voters are kept", members("u", "u", "u", "u"), "BCD", []member.NodeID{"B", "C", "D"}},
		{"a zone without a voter comes before present voters", members("ua", "ua", "ua", "ub"), "ABC", []member.NodeID{"A", "D", "B"}},
		{"a leaving member loses its vote", members("la", "ub", "uc", "ua"), "ABC", []member.NodeID{"B", "C", "D"}},
		{"joining members do not vote", members("u", "j", "j"), "", []member.NodeID{"A"}},
		{"down members do not vote", members("u", "d", "u"), "AB", []member.NodeID{"A", "C"}},
		{"when all leave, leaving members vote", members("l", "l", "e"), "ABC", []member.NodeID{"A", "B"}},
		{"when all exit they vote", members("e", "e"), "AB", []member.NodeID{"A", "B"}},
		{"no live member", members("d"), "A", nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := Choose(tt.members, func(id member.NodeID) bool { return slices.Contains([]byte(tt.voting), id[0]) })
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func TestVoterChangesHappenOneAtATime(t *testing.T) {
	tests := []struct {
		name     string
		members  []member.Member
		servers  string
		caughtUp bool
		want     Kind
		id       member.NodeID
	}{
		{"a new member is added to catch up", members("u", "u"), "A", false, Add, "B"},
		{"it waits until it has caught up", members("u", "u"), "Ab", false, Wait, ""},
		{"then it votes", members("u", "u"), "Ab", true, Promote, "B"},
		{"the next is added while one catches up", members("u", "u", "u"), "Ab", false, Add, "C"},
		{"dead servers are removed first", members("u", "d", "u", "u"), "AB", true, Remove, "B"},
		{"a server that is no member is removed", members("u"), "AZ", true, Remove, "Z"},
		{"a dead non-voter is removed", members("u", "d"), "Ab", true, Remove, "B"},
		{"a leader that is down in its own table does not remove itself", members("d", "u", "u"), "ABC", true, Transfer, ""},
		{"no voter is removed before its replacement votes", members("u", "l", "u", "u"), "ABc", false, Add, "D"},
		{"nor while the replacement catches up", members("u", "l", "u"), "ABc", false, Wait, ""},
		{"a leaving voter is removed when the others vote", members("u", "l", "u"), "ABC", true, Remove, "B"},
		{"a leaving leader transfers the leadership", members("l", "u", "u"), "ABC", true, Transfer, ""},
		{"when all exit the others are removed", members("e", "e"), "AB", true, Remove, "B"},
		{"one that is done gets no vote again", members("e", "e"), "A", true, None, ""},
		{"the last keeps its vote", members("e"), "A", true, None, ""},
		{"nothing to do", members("u", "u", "u"), "ABC", true, None, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := Next(tt.members, servers(tt.servers), "A", func(member.NodeID) bool { return tt.caughtUp })
			if got.Kind != tt.want || got.Node.ID != tt.id {
				t.Fatalf("got step %d for %q, want %d for %q", got.Kind, got.Node.ID, tt.want, tt.id)
			}
			if got.Node.ID != "" && got.Node.Addr == "" {
				t.Error("the step does not say where the node is")
			}
		})
	}
}

// Whatever the members, the steps end with the chosen voters, and no live voter is
// removed while a chosen one is missing.
func TestStepsReachChosenVoters(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	statuses := []string{"u", "u", "u", "l", "d", "j"}
	for round := range 500 {
		var spec []string
		for range 1 + rnd.IntN(8) {
			spec = append(spec, statuses[rnd.IntN(len(statuses))]+string(rune('a'+rnd.IntN(4))))
		}
		spec[0] = "ua" // it leads
		all := members(spec...)
		cfg := servers("A")
		for _, m := range all[1:] {
			if rnd.IntN(2) == 0 {
				cfg = append(cfg, Server{Node: m.Node, Voter: rnd.IntN(2) == 0})
			}
		}

		steps := 0
		for ; steps < 50; steps++ {
			s := Next(all, cfg, "A", func(member.NodeID) bool { return true })
			if s.Kind == None || s.Kind == Transfer {
				break
			}
			i := slices.IndexFunc(cfg, func(x Server) bool { return x.ID == s.Node.ID })
			switch s.Kind {
			case Add:
				cfg = append(cfg, Server{Node: s.Node})
			case Promote:
				cfg[i].Voter = true
			case Remove:
				cfg = slices.Delete(cfg, i, i+1)
			case None, Transfer, Wait:
				t.Fatalf("round %d: got step %d although all have caught up", round, s.Kind)
			}
		}

		votes := map[member.NodeID]bool{}
		for _, s := range cfg {
			votes[s.ID] = s.Voter
		}
		want := Choose(all, func(id member.NodeID) bool { return votes[id] })
		var got []member.NodeID
		for _, s := range cfg {
			got = append(got, s.ID)
		}

		slices.Sort(got)
		slices.Sort(want)
		if handsOver := !slices.Contains(want, "A"); !handsOver && !slices.Equal(got, want) {
			t.Fatalf("round %d, members %v: got servers %v after %d steps, want %v", round, spec, got, steps, want)
		}
	}
}

// With roles, there are as many voters as without, except that three preferred members get five instead of seven.
// Three preferred members have the majority. If they are in several zones and there are three zones, any zone may fail.
func TestPreferredMembersHaveTheMajority(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 2))
	for round := range 2000 {
		var spec []string
		for range 1 + rnd.IntN(10) {
			spec = append(spec, "u"+string(rune('a'+rnd.IntN(1+round%5))))
		}
		all, rule := members(spec...), Rule{Hosts: true}
		if round%2 == 0 {
			rule.Role = "back"
		}

		preferred, zones, voting := map[member.NodeID]bool{}, map[string]bool{}, map[member.NodeID]bool{}
		for i := range all {
			m := &all[i]
			m.Types = []member.Type{{Name: "t", Role: "back"}}
			if rule.Role != "" && rnd.IntN(2) == 0 {
				m.Types = append(m.Types, member.Type{Name: "u"}) // another service
			}
			if rnd.IntN(2) == 0 {
				m.Roles, preferred[m.ID], zones[m.Zone] = []string{"back"}, true, true
			}
			voting[m.ID] = rnd.IntN(2) == 0
		}

		votes := func(id member.NodeID) bool { return voting[id] }
		got, before := rule.Choose(all, votes), Choose(all, votes)
		n := len(slices.DeleteFunc(slices.Clone(got), func(id member.NodeID) bool { return !preferred[id] }))
		switch {
		case len(got) != len(before) && len(got) != 5:
			t.Fatalf("round %d: got %d voters, want %d", round, len(got), len(before))
		case n < min(len(preferred), len(got)/2+1), len(preferred) >= 3 && 2*n <= len(got):
			t.Fatalf("round %d: got voters %v, want more of %v", round, got, preferred)
		case len(got) >= 5 && len(zones) > 1 && survivesAnyZone(all, before) && !survivesAnyZone(all, got):
			t.Fatalf("round %d: voters %v of %v do not survive the loss of a zone, but %v do", round, got, spec, before)
		}

		again := rule.Choose(all, func(id member.NodeID) bool { return slices.Contains(got, id) })
		slices.Sort(got)
		slices.Sort(again)
		if !slices.Equal(got, again) {
			t.Fatalf("round %d: voters %v become %v although no member has changed", round, got, again)
		}
	}
}

func survivesAnyZone(all []member.Member, voters []member.NodeID) bool {
	in := map[string]int{}
	for _, m := range all {
		if slices.Contains(voters, m.ID) {
			in[m.Zone]++
			if 2*in[m.Zone] >= len(voters) {
				return false
			}
		}
	}
	return true
}

func TestChooseWithRoles(t *testing.T) {
	// Each member has a kind and an optional zone: b is a back end, f a front end, d a front end that hosts a daemon,
	// h a host without a role, and e a member with neither roles nor types. Voters are in upper case.
	room := member.Type{Name: "room", Role: "back"}
	kinds := map[string]member.Member{
		"b": {Roles: []string{"back"}, Types: []member.Type{room}},
		"f": {Types: []member.Type{room}},
		"d": {Types: []member.Type{{Name: "daemon"}, room}},
		"h": {Types: []member.Type{{Name: "room"}}},
		"e": {Types: []member.Type{}},
	}
	for _, tt := range []struct{ name, role, want string }{
		{"no roles", "", "E E E E H h h"},
		{"no roles, four zones", "", "E1 E2 E3 E4 H1 H2 H3"},
		{"three back ends", "", "F F f f B B B"},
		{"two back ends", "", "F F F f B B"},
		{"front ends without a zone", "", "F F f f B1 B2 B3"},
		{"back ends in one zone", "", "f1 F2 F3 f2 B1 B1 B1 b1"},
		{"front ends that host a type", "", "D D D D B b b"},
		{"the strategy's role overrides that", "back", "D D d d B B B"},
	} {
		var all []member.Member
		var want []member.NodeID
		for i, word := range strings.Fields(tt.want) {
			m := kinds[strings.ToLower(word[:1])]
			m.ID, m.Status, m.Zone, m.JoinedAt = member.NodeID(rune('0'+i)), member.Up, word[1:], uint64(i)
			all = append(all, m)
			if word != strings.ToLower(word) {
				want = append(want, m.ID)
			}
		}
		got := Rule{Role: tt.role, Hosts: true}.Choose(all, func(member.NodeID) bool { return false })
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, want)
		}
	}
}
