package generation

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func TestRowRoundTrip(t *testing.T) {
	tests := []struct {
		name string
		row  Row
		want string // as stored
	}{
		{"no voters", Row{Generation: 3}, ""},
		{"settled", Row{Generation: 3, Voters: nodes("a b c")}, "a@a:25520 b@b:25520 c@c:25520"},
		{"one is being promoted", Row{Generation: 3}.Changed(nodes("a b"), nodes("a b c")), "+c@c:25520 a@a:25520 b@b:25520"},
		{"one is being removed", Row{Generation: 3}.Changed(nodes("a b c"), nodes("a b")), "-c@c:25520 a@a:25520 b@b:25520"},
		{"one replaced by another", Row{Generation: 3}.Changed(nodes("a b"), nodes("a c")), "+c@c:25520 -b@b:25520 a@a:25520"},
		{"the last is being removed", Row{Generation: 3}.Changed(nodes("a"), nil), "-a@a:25520"},
		{"no change is a settled row", Row{Generation: 3}.Changed(nodes("a b"), nodes("b a")), "a@a:25520 b@b:25520"},
		{"abdicated", Row{Generation: 3, Voters: nodes("a"), Abdicated: true}, "a@a:25520 !abdicated"},
		{"a minority may survive", Row{Generation: 3, Voters: nodes("a"), ID: "first", Lossy: true, Lease: time.Minute, Lock: "l"}, "a@a:25520"},
		{"with the id of its cluster", Row{Generation: 3, Voters: nodes("a"), ID: "first"}, "a@a:25520"},
		{"shut down, with its id", Row{Generation: 3, ID: "first"}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.row.Owner, tt.row.Version = "a@a:25520", 17
			c := tt.row.Claim()
			if got := strings.Join(c.Voters, " "); got != tt.want {
				t.Errorf("got %q stored, want %q", got, tt.want)
			}
			back, err := Parse(c)
			if err != nil {
				t.Fatal(err)
			}
			if !back.Same(tt.row) || back.Generation != 3 || back.Owner != tt.row.Owner || back.Version != 17 || back.Abdicated != tt.row.Abdicated || back.Changing != tt.row.Changing || back.ID != tt.row.ID ||
				back.Lossy != tt.row.Lossy || back.Lease != tt.row.Lease || back.Lock != tt.row.Lock {
				t.Errorf("got %+v back, want %+v", back, tt.row)
			}
		})
	}
}

func TestMalformedRowErrorNamesEntry(t *testing.T) {
	for _, entry := range []string{"a", "@", "a@", "@a:1", "+-a@a:1", ""} {
		_, err := Parse(Claim{Generation: 3, Voters: []string{"b@b:1", entry}})
		if err == nil || !strings.Contains(err.Error(), `"`+entry+`"`) {
			t.Errorf("%q: got %v, want an error that names it", entry, err)
		}
	}
	_, err := Parse(Claim{Voters: []string{"x", "y"}})
	if err == nil || !strings.Contains(err.Error(), `"x"`) || !strings.Contains(err.Error(), `"y"`) {
		t.Errorf("got %v, want an error that names both", err)
	}
}

func TestGenerationIsOverWhenNoVoterSetHasQuorum(t *testing.T) {
	settled := func(voters string) Row { return Row{Voters: nodes(voters)} }
	changing := func(from, to string) Row { return Row{}.Changed(nodes(from), nodes(to)) }
	tests := []struct {
		name string
		row  Row
		out  string
		want bool
	}{
		{"none", settled(""), "", true},
		{"one", settled("a"), "", false},
		{"one of one", settled("a"), "a", true},
		{"one of two", settled("a b"), "a", true}, // both are needed
		{"one of three", settled("a b c"), "a", false},
		{"two of three", settled("a b c"), "a b", true},
		{"two of four", settled("a b c d"), "a b", true},
		{"two of five", settled("a b c d e"), "a b", false},
		{"three of five", settled("a b c d e"), "a b c", true},
		{"strangers do not count", settled("a b c"), "x y z", false},
		{"quorum in the new set but not in the old one", changing("a b", "a b c"), "a", false},
		{"neither set has a quorum", changing("a b", "a b c"), "a b", true},
		{"the new set is the survivor alone", changing("a b", "a"), "b", false},
		{"both are out", changing("a b", "a"), "a b", true},
		{"the last is being removed and is out", changing("a", ""), "a", true},
		{"the last is being removed and is alive", changing("a", ""), "", false},
		{"the voter being removed is out", changing("a b c", "a b"), "c", false},
		{"the voter being removed and another are out", changing("a b c", "a b"), "b c", true},
	}
	for _, tt := range tests {
		out := IDs(nodes(tt.out))
		if got := tt.row.Over(func(id member.NodeID) bool { return slices.Contains(out, id) }); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// While a voter change is registered, both sets count: the generation is not over as
// long as either has a quorum.
func TestPendingVoterChangeCountsBothSets(t *testing.T) {
	all := nodes("a b c d")
	subset := func(mask int) (out []member.Node) {
		for i, n := range all {
			if mask&(1<<i) != 0 {
				out = append(out, n)
			}
		}
		return out
	}
	for from := 1; from < 16; from++ {
		for to := 1; to < 16; to++ {
			row := Row{}.Changed(subset(from), subset(to))
			for out := range 16 {
				isOut := func(id member.NodeID) bool { return slices.Contains(IDs(subset(out)), id) }
				want := true
				for _, set := range [][]member.Node{subset(from), subset(to)} {
					left := 0
					for _, n := range set {
						if !isOut(n.ID) {
							left++
						}
					}
					want = want && 2*left <= len(set)
				}
				if got := row.Over(isOut); got != want {
					t.Fatalf("from %v to %v, out %v: got %v, want %v", IDs(subset(from)), IDs(subset(to)), IDs(subset(out)), got, want)
				}
			}
		}
	}
}

func TestSuccessorStartsWithOneVoter(t *testing.T) {
	row := Row{Generation: 3, Owner: "b@b:25520", Version: 9, Abdicated: true}.Changed(nodes("a b"), nodes("a b c"))
	next := row.SuccessorAt(node("a"), time.UnixMilli(2))
	if next.Generation != 4 || next.Owner != "a@a:25520" || next.Changing || next.Abdicated || !slices.Equal(next.Voters, nodes("a")) {
		t.Errorf("got %+v, want generation 4 of a with a as the only voter", next)
	}
	if !next.OwnedBy(node("a")) || next.OwnedBy(node("b")) {
		t.Error("a successor row is owned by the node that it names")
	}
	if grown := next.Changed(nodes("a"), nodes("a b")); grown.OwnedBy(node("a")) {
		t.Error("a generation with more voters is not an unfinished claim")
	}
	if (Row{}).Empty() != true || next.Empty() || (Row{}.Changed(nil, nodes("a"))).Empty() {
		t.Error("a row is empty when it names no voter before or after the change")
	}
}

// A node that voted before, was removed and is to vote again has the same voters as the
// pending change from an earlier entry of its log.
func TestOnlyTheRegisteredChangeIsSettled(t *testing.T) {
	row := Row{Generation: 3, Owner: "b@b:25520", Lease: time.Second, ID: "b"}.Changed(nodes("b"), nodes("a b"))
	row.Since = 250
	stored, err := Parse(row.Claim())
	if err != nil || stored.Since != 250 || stored.Owner != row.Owner || stored.Lease != row.Lease || stored.ID != row.ID {
		t.Fatalf("got %+v, %v from %q, want the row as it was", stored, err, row.Claim().Owner)
	}

	for name, tt := range map[string]struct {
		committed string
		index     uint64
		settled   bool
	}{
		"the change":                   {"a b", 251, true},
		"the same voters before":       {"a b", 240, false},
		"the voters before it":         {"b", 250, false},
		"other voters after it":        {"a b c", 260, false},
		"the change, by an old leader": {"a b", 251, false},
	} {
		row := stored
		if name == "the change, by an old leader" {
			row.Since = 0
		}
		if got := row.Settled(nodes(tt.committed), tt.index); got.Changing == tt.settled {
			t.Errorf("%s: got %+v, want settled %v", name, got, tt.settled)
		}
	}

	if settled := stored.Changed(nodes("a b"), nodes("a b")); settled.Claim().Owner != "b@b:25520 lease 1s of cluster b" {
		t.Errorf("got the owner %q of a settled row, want no index", settled.Claim().Owner)
	}
	if _, err := Parse(Claim{Generation: 3, Owner: "b@b:25520 since x"}); err == nil {
		t.Error("an index that is none was accepted")
	}
}

func TestRegisteredVotersAreUnique(t *testing.T) {
	row := Row{}.Changed(nodes("a b"), nodes("b c"))
	if got := IDs(row.Registered()); !slices.Equal(got, []member.NodeID{"a", "b", "c"}) {
		t.Errorf("got %v, want a, b, c", got)
	}
	if got := len(row.Sets()); got != 2 {
		t.Errorf("got %d sets, want 2", got)
	}
	if got := len(Row{Voters: nodes("a")}.Sets()); got != 1 {
		t.Errorf("got %d sets, want 1", got)
	}
}

func FuzzRowsReadBackAsTheyWere(f *testing.F) {
	f.Add("a@a:1,+b@b:1,-c@c:1,!abdicated")
	f.Add("")
	f.Add("a@a:1,a@a:1,+a@a:1")
	f.Fuzz(func(t *testing.T, stored string) {
		row, err := Parse(Claim{Generation: 1, Voters: strings.Split(stored, ",")})
		if err != nil {
			return
		}
		again, err := Parse(row.Claim())
		if err != nil {
			t.Fatalf("%q: what was read cannot be stored and read: %v", stored, err)
		}
		if !again.Same(row) {
			t.Errorf("%q: got %v, want %v", stored, again.Claim().Voters, row.Claim().Voters)
		}
	})
}

// A store that was restored from a backup may have lost the latest generations. The
// next number is still higher than those, whatever the clock says.
func TestGenerationNumbersAreNeverReused(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(ms) }
	tests := []struct {
		name string
		last uint64
		now  time.Time
		want uint64
	}{
		{"the first", 0, at(1_790_000_000_000), 1_790_000_000_000},
		{"after one of the release that counted from 1", 7, at(1_790_000_000_000), 1_790_000_000_000},
		{"two within a millisecond", 1_790_000_000_000, at(1_790_000_000_000), 1_790_000_000_001},
		{"the clock was set back", 1_790_000_000_000, at(1_780_000_000_000), 1_790_000_000_001},
		{"a clock before 1970", 7, at(-5), 8},
		{"no clock", 7, time.Time{}, 8},
	}
	for _, tt := range tests {
		if got := Next(tt.last, tt.now); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}
