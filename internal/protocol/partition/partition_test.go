package partition_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/partition"
	"github.com/holdfast-go/holdfast/sbr"
)

// crew returns members, oldest first, for words such as "a1@10.0.0.1/eu-1a" or
// "a1@10.0.0.1/eu-1a/down".
func crew(words ...string) []sbr.Member {
	var out []sbr.Member
	for i, w := range words {
		id, rest, _ := strings.Cut(w, "@")
		host, rest, _ := strings.Cut(rest, "/")
		zone, status, _ := strings.Cut(rest, "/")
		m := sbr.Member{Member: member.Member{
			Node: member.Node{ID: member.NodeID(id), Addr: host + ":25520"}, Zone: zone, Status: member.Up, JoinedAt: uint64(i + 1),
		}}
		for s := member.Joining; s <= member.Removed; s++ {
			if s.String() == status {
				m.Status = s
			}
		}
		out = append(out, m)
	}
	return out
}

// six returns members in three zones, one of them already down, and one without a zone.
func six() []sbr.Member {
	return crew("aa01@10.0.0.1/eu-1a", "aa02@10.0.0.2/eu-1a", "bb01@10.0.0.3/eu-1b", "cc01@10.0.0.4/eu-1c", "dd01@10.0.0.5", "ee01@10.0.0.6/eu-1a/down")
}

func all(members []sbr.Member) (out []member.NodeID) {
	for _, m := range members {
		out = append(out, m.ID)
	}
	return out
}

func simulate(members []sbr.Member, expression string) (partition.Simulation, error) {
	p, err := partition.Parse(expression)
	if err != nil {
		return partition.Simulation{}, err
	}
	return partition.Simulate(nil, partition.Cluster{Members: members, Voters: all(members), Store: true}, p)
}

// told returns the sides with their members: "aa01 aa02 | bb01, dead cc01".
func told(s partition.Simulation) string {
	var sides []string
	for _, o := range s.Outcomes {
		sides = append(sides, names(o.Members))
	}
	text := strings.Join(sides, " | ")
	for _, x := range []struct {
		what    string
		members []sbr.Member
	}{{"dead", s.Dead}, {"gone", s.Gone}} {
		if len(x.members) > 0 {
			text += ", " + x.what + " " + names(x.members)
		}
	}
	return text
}

func names(members []sbr.Member) string {
	var out []string
	for _, m := range members {
		out = append(out, string(m.ID))
	}
	return strings.Join(out, " ")
}

func TestNameLookup(t *testing.T) {
	for _, tt := range []struct {
		expression, want string
		wrong            []string // parts of the error
	}{
		{expression: "*", want: "aa01 aa02 bb01 cc01 dd01"},
		{expression: "eu-1a|*", want: "aa01 aa02 | bb01 cc01 dd01"},
		{expression: "1a|1b,1c,dd01", want: "aa01 aa02 | bb01 cc01 dd01"},
		{expression: " 1a | 1b , 1c,zone: ", want: "aa01 aa02 | bb01 cc01 dd01"},
		{expression: "aa01|*", want: "aa01 | aa02 bb01 cc01 dd01"},
		{expression: "b,c|*", want: "bb01 cc01 | aa01 aa02 dd01"},
		{expression: "10.0.0.1:25520|*", want: "aa01 | aa02 bb01 cc01 dd01"},
		{expression: "10.0.0.2|*", want: "aa02 | aa01 bb01 cc01 dd01"},
		{expression: "zone:1a|member:b|*", want: "aa01 aa02 | bb01 | cc01 dd01"},
		{expression: "1a|*,aa02", want: "aa01 | aa02 bb01 cc01 dd01"},
		{expression: "1a,aa02|*", want: "aa01 aa02 | bb01 cc01 dd01"},
		{expression: "dead:1a|*", want: "bb01 cc01 dd01, dead aa01 aa02"},
		{expression: "dead: 1a |gone:1b|*", want: "cc01 dd01, dead aa01 aa02, gone bb01"},
		{expression: "dead:aa01|dead:aa02|gone:*|1b", want: "bb01, dead aa01 aa02, gone cc01 dd01"},
		{expression: "member:10.0.0.1,aa02,*", want: "aa01 aa02 bb01 cc01 dd01"},

		{expression: "", wrong: []string{"side 1 is empty: name a zone or a member"}},
		{expression: "1a|", wrong: []string{"side 2 is empty"}},
		{expression: "|1a||", wrong: []string{"side 1 is empty", "side 3 is empty", "side 4 is empty"}},
		{expression: "1a,,1b|*", wrong: []string{`side 1 has an empty name in "1a,,1b"`}},
		{expression: "dead:|*", wrong: []string{"side 1 is empty"}},
		{expression: "1a,dead:1b|*", wrong: []string{`"dead:1b" is not the first name of its side`, "put a bar before it"}},
		{expression: "*|*,1a", wrong: []string{"* is used 2 times"}},
		{expression: "1a|1b", wrong: []string{"cc01@10.0.0.4:25520 in zone eu-1c, dd01@10.0.0.5:25520 are not on any side", "put * on the side"}},
		{expression: "1a|1b,1c", wrong: []string{"dd01@10.0.0.5:25520 is not on any side"}},
		{expression: "1a|1x,*", wrong: []string{`"1x" is neither a member nor a zone`, "zones eu-1a, eu-1b, eu-1c", "members aa01@10.0.0.1:25520"}},
		{expression: "1a|nobody|nowhere", wrong: []string{`"nobody" is neither`, `"nowhere" is neither`}},
		{expression: "aa|*", wrong: []string{`"aa" may mean member aa01@10.0.0.1:25520, member aa02@10.0.0.2:25520: write more of it`}},
		{expression: "1a|1a,*", wrong: []string{"member aa01@10.0.0.1:25520 is on side 1 by \"1a\" and on side 2 by \"1a\": name it on one"}},
		{expression: "aa01|aa01,*", wrong: []string{"member aa01@10.0.0.1:25520 is on side 1"}},
		{expression: "ee01|*", wrong: []string{`"ee01" is member ee01@10.0.0.6:25520, which is already down`, "leave it out"}},
		{expression: "1b|bb01|*", wrong: []string{"side 1 (1b) has no members"}},
		{expression: "1a,1b,1c,d|*", wrong: []string{"side 2 (*) has no members"}},
		{expression: "dead:*", wrong: []string{"every side is dead or gone: leave one alive"}},
		{expression: "zone:|zone:", wrong: []string{"side 1", "side 2"}},
		{expression: "member:|*", wrong: []string{"empty name"}},
		{expression: "zone:aa01|*", wrong: []string{`"zone:aa01" is neither a member nor a zone`}},
		{expression: "member:1a|*", wrong: []string{`"member:1a" is neither a member nor a zone`}},
		{expression: strings.Repeat("x", partition.MaxLength+1), wrong: []string{"16385 bytes long: use at most 16384"}},
		{expression: strings.Repeat("x|", partition.MaxSides) + "x", wrong: []string{"has 65 sides: use at most 64"}},
		{expression: strings.Repeat("x", 200) + "|*", wrong: []string{`xxx…" is neither`}},
	} {
		t.Run(fmt.Sprintf("%.40s", tt.expression), func(t *testing.T) {
			got, err := simulate(six(), tt.expression)
			if len(tt.wrong) == 0 {
				if err != nil {
					t.Fatalf("got error %v, want %s", err, tt.want)
				}
				if told(got) != tt.want {
					t.Errorf("got %s, want %s", told(got), tt.want)
				}
				if names(got.Down) != "ee01" {
					t.Errorf("down already: got %s, want ee01", names(got.Down))
				}
				return
			}

			wrong, ok := errors.AsType[*partition.Error](err)
			if !ok {
				t.Fatalf("got %v, want a *partition.Error with %q", err, tt.wrong)
			}
			for _, want := range tt.wrong {
				if !strings.Contains(wrong.Error(), want) {
					t.Errorf("got %q, want %q in it", wrong, want)
				}
			}

			for _, p := range wrong.Problems {
				if len(p) > 1000 {
					t.Errorf("a sentence of %d bytes, want a short one: %s", len(p), p)
				}
			}
		})
	}
}

// Names that match a zone as well as an id, in full or in part.
func TestAmbiguousNameIsAnError(t *testing.T) {
	members := crew("1a77@10.0.0.1/eu-1b", "cafe@10.0.0.2/eu-1a", "east@10.0.0.3/west", "f00d@10.0.0.4/east", "solo@10.0.0.5/solo", "x1@10.0.0.6/us-1c", "x2@10.0.0.6/eu-1c")
	for expression, want := range map[string]string{
		"1a|*":          `"1a" may mean member 1a77@10.0.0.1:25520, zone eu-1a: write more`,
		"east|*":        `"east" may mean member east@10.0.0.3:25520, zone east`,
		"1c|*":          `"1c" may mean zone us-1c, zone eu-1c`,
		"10.0.0.6|*":    `"10.0.0.6" may mean member x1@`,
		"zone:1a|*":     "cafe | 1a77 east f00d solo x1 x2",
		"member:1a|*":   "1a77 | cafe east f00d solo x1 x2",
		"zone:east|*":   "f00d | 1a77 cafe east solo x1 x2",
		"member:east|*": "east | 1a77 cafe f00d solo x1 x2",
		"solo|*":        "solo | 1a77 cafe east f00d x1 x2",
	} {
		got, err := simulate(members, expression)
		if text := fmt.Sprint(err); (err != nil && !strings.Contains(text, want)) || (err == nil && told(got) != want) {
			t.Errorf("%s: got %s and error %v, want %s", expression, told(got), err, want)
		}
	}
}

func TestNamedAcceptsZonesAndMembers(t *testing.T) {
	for _, tt := range []struct{ list, want string }{
		{"1a", "aa01 aa02"},
		{"1a,aa02, cc", "aa01 aa02 cc01"},
		{"*", "aa01 aa02 bb01 cc01 dd01"},
		{"ee01", "already down"},
		{"x,", `"x" is neither a member nor a zone`},
		{"", "a name is empty"},
	} {
		got, err := partition.Named(six(), strings.Split(tt.list, ","))
		if err != nil {
			if !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%q: got error %v, want %s", tt.list, err, tt.want)
			}
			continue
		}
		if text := strings.Trim(fmt.Sprint(got), "[]"); text != tt.want {
			t.Errorf("%q: got %s, want %s", tt.list, text, tt.want)
		}
	}
}

// FuzzPartitions checks that any input is either an error, or puts every member that is
// not down on exactly one side, and that the short form means the same.
func FuzzPartitions(f *testing.F) {
	for _, s := range []string{
		"*", "1a|1b,1c|*", "dead:1a|*", "gone: aa01 | zone:,member:b,*", "1a|1a,*", "zone:1a|member:aa02|*", "||", ",", "dead:dead:1a|*",
		"member:*|*", "zone:*", "dead:*|1b", "aa01,1a|gone:*", "1a\x00|*", "é|*", "zone:dead:|*", "10.0.0.1:25520|*",
	} {
		f.Add(s)
	}

	members := six()
	f.Fuzz(func(t *testing.T, expression string) {
		p, err := partition.Parse(expression)
		if err != nil {
			if _, ok := errors.AsType[*partition.Error](err); !ok {
				t.Fatalf("got %T, want a *partition.Error", err)
			}
			return
		}

		c := partition.Cluster{Members: members, Voters: all(members)[:3], Store: true}
		got, err := partition.Simulate(nil, c, p)
		again, err2 := partition.Parse(p.String())
		if err2 != nil {
			t.Fatalf("%q is %q in short, which is refused: %v", expression, p, err2)
		}

		other, err3 := partition.Simulate(nil, c, again)
		if fmt.Sprint(err) != fmt.Sprint(err3) || told(got) != told(other) {
			t.Fatalf("%q means %s (%v), but in short, %q, %s (%v)", expression, told(got), err, p, told(other), err3)
		}
		if err != nil {
			return
		}

		var placed []member.NodeID
		for _, o := range got.Outcomes {
			placed = append(placed, all(o.Members)...)
		}
		placed = append(append(append(placed, all(got.Dead)...), all(got.Gone)...), all(got.Down)...)
		slices.Sort(placed)
		if want := all(members); !slices.Equal(placed, want) {
			t.Fatalf("%q places %v, want each of %v once", expression, placed, want)
		}
	})
}
