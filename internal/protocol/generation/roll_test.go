package generation

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
)

func node(name string) member.Node {
	return member.Node{ID: member.NodeID(name), Addr: name + ":25520"}
}

func nodes(names string) []member.Node {
	var out []member.Node
	for name := range strings.FieldsSeq(names) {
		out = append(out, node(name))
	}
	return out
}

func up(names string) []member.Member {
	var out []member.Member
	for i, n := range nodes(names) {
		out = append(out, member.Member{Node: n, Status: member.Up, JoinedAt: uint64(i + 1)})
	}
	return out
}

// said returns an answer from generation 3.
func said(name string, change ...func(*Answer)) Answer {
	a := Answer{Node: node(name), Generation: 3, Knows: true, Log: Log{Term: 2, Index: 10, Applied: 10}}
	for _, f := range change {
		f(&a)
	}
	return a
}

func promised(a *Answer) { a.Promised = true }
func served(a *Answer)   { a.Served = true }
func at(term, index, applied uint64) func(*Answer) {
	return func(a *Answer) { a.Log = Log{term, index, applied} }
}

func in(generation uint64, leader string) func(*Answer) {
	return func(a *Answer) {
		a.Generation = generation
		if leader != "" {
			a.Leader, a.Term = node(leader), 7
		}
	}
}
func stranger(a *Answer) { a.Knows = false }

var patience = Patience{Lost: 13 * time.Second, Hopeless: 2 * time.Second, Behind: 3 * time.Second}

func TestDecideWithoutSession(t *testing.T) {
	const abc = "a b c"
	row := func(voters string) Row { return Row{Generation: 3, Version: 9, Voters: nodes(voters)} }
	lossy := func(r Row) Row { r.Lossy = true; return r }
	changing := func(from, to string) Row { return row("").Changed(nodes(from), nodes(to)) }
	type kase struct {
		name    string
		s       Situation
		want    Action
		ask     string // of Promise
		lossy   bool
		forcing bool
		reason  string // part of it
	}
	tests := []kase{
		{
			name: "a quorum answers, and the node with the best log stands for election", want: Stand, reason: "a quorum of the voters answers",
			s: Situation{Own: said("a"), Answers: []Answer{said("b")}, Row: row(abc)},
		},
		{
			name: "a quorum answers, and another node has a better log", want: Wait, reason: "a quorum of the voters answers",
			s: Situation{Own: said("a"), Answers: []Answer{said("b", at(2, 11, 10))}, Row: row(abc)},
		},
		{
			name: "a quorum answers, and one of it has a session", want: Wait, reason: "a quorum of the voters answers",
			s: Situation{Own: said("a"), Answers: []Answer{said("b", served)}, Row: row(abc)},
		},
		{
			name: "a quorum answers, but there is no leader for too long", want: GiveUp, reason: "a quorum of the voters answers",
			s: Situation{Own: said("a"), Answers: []Answer{said("b")}, Row: row(abc), Alone: patience.Lost},
		},
		{
			name: "during a voter change, a quorum of only one set, and no other side has one", want: Promise, ask: "a b", forcing: true,
			s: Situation{Own: said("a"), Members: up("a b c d e"), Answers: []Answer{said("b")}, Row: changing("a b c", "a b c d")},
		},
		{
			name: "one of three, the others silent: they may have a quorum", want: Wait, reason: "may be running",
			s: Situation{Own: said("a"), Row: row(abc)},
		},
		{
			name: "one of three, the others silent for too long", want: GiveUp, reason: "may be running",
			s: Situation{Own: said("a"), Row: row(abc), Alone: patience.Lost},
		},
		{
			name: "one of two, the other silent: half of the voters continues", want: Promise, ask: "a", forcing: true,
			s: Situation{Own: said("a"), Members: up("a b"), Row: row("a b")},
		},
		{
			name: "one of two, the other has just joined and replies from the earlier generation", want: Stand, reason: "a quorum",
			s: Situation{Own: said("a"), Members: up("a b"), Answers: []Answer{said("b", in(2, ""), promised)}, Row: row("a b")},
		},
		{
			name: "the half without the lowest address waits first", want: Wait, forcing: true,
			s: Situation{Own: said("b"), Members: up("a b"), Row: row("a b")},
		},
		{
			name: "and then promises", want: Promise, ask: "b", forcing: true,
			s: Situation{Own: said("b"), Members: up("a b"), Row: row("a b"), Forcing: sbr.ForceDelay},
		},
		{
			name: "its own session is valid and the other is only silent: it waits", want: Wait, reason: "still holds a session",
			s: Situation{Own: said("a", served), Members: up("a b"), Row: row("a b")},
		},
		{
			name: "its own session may be valid when the others are proved dead", want: Promise, ask: "a", forcing: true,
			s: Situation{Own: said("a", served), Members: up("a b"), Row: row("a b"), Dead: []member.NodeID{"b"}},
		},
		{
			name: "a follower with a session keeps the others from claiming", want: Wait, reason: "still holds a session",
			s: Situation{Own: said("a"), Answers: []Answer{said("d", served)}, Members: up("a b d"), Row: row("a b")},
		},
		{
			name: "promised, alone, half: the claim", want: Form, forcing: true,
			s: Situation{Own: said("a", promised), Members: up("a b"), Row: row("a b")},
		},
		{
			name: "all nodes here must promise first, including followers", want: Promise, ask: "b d", forcing: true,
			s: Situation{Own: said("a", promised), Answers: []Answer{said("b"), said("d")}, Members: up("a b c d"), Row: row("a b c e"), Dead: []member.NodeID{"c", "e"}},
		},
		{
			name: "a node that promised asks even when a quorum answers", want: Promise, ask: "b", forcing: true,
			s: Situation{Own: said("a", promised), Answers: []Answer{said("b")}, Members: up(abc), Row: row(abc)},
		},
		{
			name: "the others do not promise, and its own promise cannot be taken back", want: GiveUp, forcing: true, reason: "has not promised",
			s: Situation{Own: said("a", promised), Answers: []Answer{said("b", served), said("c", served)}, Members: up(abc), Row: row(abc), Forcing: patience.Lost},
		},
		{
			name: "a claim that does not succeed", want: GiveUp, forcing: true, reason: "could not be claimed",
			s: Situation{Own: said("a", promised), Members: up("a b"), Row: row("a b"), Forcing: patience.Lost},
		},
		{
			name: "the freshest log claims", want: Form, forcing: true,
			s: Situation{Own: said("b", promised, at(2, 11, 9)), Answers: []Answer{said("a", promised, at(2, 10, 10))}, Members: up("a b c d"), Row: row("a b c d"), Forcing: time.Second},
		},
		{
			name: "a later term is fresher than a longer log", want: Wait, forcing: true, reason: "b@b:25520 has the most up-to-date log",
			s: Situation{Own: said("a", promised, at(2, 99, 99)), Answers: []Answer{said("b", promised, at(3, 5, 5))}, Members: up("a b c d"), Row: row("a b c d")},
		},
		{
			name: "a leaving node is not waited for, even if the table does not show it", want: Form, forcing: true,
			s: Situation{Own: said("b", promised), Answers: []Answer{said("a", promised, func(a *Answer) { a.Leaving = true })}, Members: up("a b c d"), Row: row("a b c d"), Forcing: time.Second},
		},
		{
			name: "of equal logs the lowest address claims", want: Wait, forcing: true, reason: "a@a:25520 has the most up-to-date log",
			s: Situation{Own: said("b", promised), Answers: []Answer{said("a", promised)}, Members: up("a b c d"), Row: row("a b c d")},
		},
		{
			name: "the wait for another node's claim is limited", want: GiveUp, forcing: true, reason: "has the most up-to-date log",
			s: Situation{Own: said("b", promised), Answers: []Answer{said("a", promised)}, Members: up("a b c d"), Row: row("a b c d"), Alone: patience.Lost},
		},
		{
			name: "two of three are dead: fewer than half is not enough", want: Wait, reason: "fewer than half",
			s: Situation{Own: said("a"), Members: up(abc), Row: row(abc), Dead: []member.NodeID{"b", "c"}},
		},
		{
			name: "two of three are dead and cannot come back, so it gives up soon", want: GiveUp, reason: "fewer than half",
			s: Situation{Own: said("a"), Members: up(abc), Row: row(abc), Dead: []member.NodeID{"b", "c"}, Hopeless: patience.Hopeless},
		},
		{
			name: "a node that has just joined and has no table cannot continue", want: Wait, forcing: true, reason: "no node here has the table",
			s: Situation{Own: said("d", promised, at(1, 1, 0)), Members: []member.Member{}, Row: lossy(row(abc)), Dead: []member.NodeID{"a", "b", "c"}},
		},
		{
			name: "and does not wait for long", want: GiveUp, forcing: true, reason: "no node here has the table",
			s: Situation{Own: said("d", promised, at(1, 1, 0)), Members: []member.Member{}, Row: lossy(row(abc)), Dead: []member.NodeID{"a", "b", "c"}, Hopeless: patience.Hopeless},
		},
		{
			name: "two of three are dead and loss is allowed", want: Form, lossy: true, forcing: true,
			s: Situation{Own: said("a", promised), Members: up(abc), Row: lossy(row(abc)), Dead: []member.NodeID{"b", "c"}},
		},
		{
			name: "two of three are dead and all members allow loss", want: Form, lossy: true, forcing: true,
			s: Situation{Own: said("a", promised), Members: up(abc), Row: lossy(row(abc)), Dead: []member.NodeID{"b", "c"}},
		},
		{
			name: "two of three are silent, and nobody renews their lease", want: Wait, reason: "unless the lease on the claim expires first",
			s: Situation{Own: said("a"), Members: up(abc), Row: lossy(row(abc)), Idle: true, Alone: patience.Lost},
		},
		{
			name: "the same, and loss is not allowed", want: GiveUp, reason: "may be running",
			s: Situation{Own: said("a"), Members: up(abc), Row: row(abc), Idle: true, Lapsed: true, Alone: patience.Lost},
		},
		{
			name: "a leader elsewhere renews its lease", want: GiveUp, reason: "may be running",
			s: Situation{Own: said("a"), Members: up(abc), Row: lossy(row(abc)), Alone: patience.Lost},
		},
		{
			name: "the lease has expired", want: Form, lossy: true, forcing: true, reason: "no leader has renewed the lease",
			s: Situation{Own: said("a", promised), Members: up(abc), Row: lossy(row(abc)), Idle: true, Lapsed: true, Forcing: sbr.ForceDelay},
		},
		{
			name: "one of two sets has half, of the other it has less", want: Wait, reason: "fewer than half",
			s: Situation{Own: said("a"), Members: up(abc), Row: changing("a b", abc), Dead: []member.NodeID{"b", "c"}},
		},
		{
			name: "an address that answers is not dead", want: Stand, reason: "a quorum of the voters answers",
			s: Situation{Own: said("a"), Answers: []Answer{said("b")}, Members: up(abc), Row: row(abc), Dead: []member.NodeID{"b", "c"}},
		},
		{
			name: "without voters on the row no node claims", want: Wait, reason: "no voters are registered",
			s: Situation{Own: said("a"), Members: up(abc), Row: row("")},
		},
		{
			name: "the other side abdicated", want: Promise, ask: "a", forcing: true, lossy: false,
			s: Situation{Own: said("a"), Members: up(abc), Row: Row{Lossy: true, Generation: 3, Voters: nodes(abc), Abdicated: true}, Forcing: time.Minute / 6},
		},
		{
			name: "a strategy that stops all sides", want: Wait,
			s: Situation{Own: said("a"), Members: up("a b"), Row: row("a b"), Strategy: sbr.DownAll{}},
		},
		{
			name: "a leader of a newer generation knows this node", want: Follow, reason: "generation 4",
			s: Situation{Own: said("a"), Answers: []Answer{said("b", in(4, "b"))}, Row: row(abc)},
		},
		{
			name: "a newer generation whose leader is not known yet", want: Wait,
			s: Situation{Own: said("a"), Answers: []Answer{said("b", in(4, ""))}, Row: row(abc)},
		},
		{
			name: "a newer generation without this node", want: Superseded, reason: "not a member",
			s: Situation{Own: said("a"), Answers: []Answer{said("b", in(4, "b"), stranger)}, Row: row(abc)},
		},
		{
			name: "an answer that knows this node beats one that does not yet", want: Follow,
			s: Situation{Own: said("a"), Answers: []Answer{said("b", in(4, "c"), stranger), said("c", in(4, "c"))}, Row: row(abc)},
		},
		{
			name: "the newest generation counts", want: Superseded,
			s: Situation{Own: said("a"), Answers: []Answer{said("b", in(4, "b")), said("c", in(5, "c"), stranger)}, Row: row(abc)},
		},
		{
			name: "a generation that the node takes part in, whose table has not arrived", want: Wait, reason: "has not sent its table",
			s: Situation{Own: said("a"), Joined: 4, Answers: []Answer{said("b", in(4, "b"))}, Row: row(abc)},
		},
		{
			name: "the same, and a member whose table is older than the node's join", want: Wait, reason: "has not sent its table",
			s: Situation{Own: said("a"), Joined: 4, Answers: []Answer{said("b", in(4, "b"), stranger)}, Row: Row{Generation: 4, Owner: "b@b:25520", Voters: nodes("b")}},
		},
		{
			name: "a generation after the one that the node takes part in", want: Follow, reason: "generation 5",
			s: Situation{Own: said("a"), Joined: 4, Answers: []Answer{said("b", in(5, "b"))}, Row: row(abc)},
		},
		{
			name: "a generation whose table never arrives", want: Superseded, reason: "has not sent its table, and it does not answer",
			s: Situation{Own: said("a"), Joined: 4, Answers: []Answer{said("b", in(4, "b"))}, Row: row(abc), Hopeless: patience.Behind},
		},
		{
			name: "a voter of an older generation does not count", want: Wait, reason: "may be running",
			s: Situation{Own: said("a"), Answers: []Answer{said("b", in(2, "b"))}, Row: Row{Generation: 2, Voters: nodes(abc)}},
		},
		{
			name: "the row shows a newer generation", want: Wait, reason: "formed generation 4",
			s: Situation{Own: said("a"), Row: Row{Generation: 4, Owner: "b@b:25520", Voters: nodes("b")}},
		},
		{
			name: "the row shows a newer generation that never answers", want: Superseded, reason: "does not answer",
			s: Situation{Own: said("a"), Row: Row{Generation: 4, Owner: "b@b:25520", Voters: nodes("b")}, Hopeless: patience.Behind},
		},
		{
			name: "a newer generation in the store, after waiting for long for something else", want: Superseded, reason: "does not answer",
			s: Situation{Own: said("a"), Row: Row{Generation: 4, Owner: "b@b:25520", Voters: nodes("b")}, Alone: patience.Lost + patience.Behind},
		},
		{
			name: "the row shows a newer generation since a moment ago", want: Wait, reason: "formed generation 4",
			s: Situation{Own: said("a", promised), Row: Row{Generation: 4, Owner: "b@b:25520", Voters: nodes("b")}, Alone: patience.Lost},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.s.Patience = patience
			tt.s.Store = true
			if tt.s.Members == nil {
				tt.s.Members = up("a b c")
			}
			got := Decide(tt.s)
			if got.Action != tt.want || got.Lossy != tt.lossy || got.Forcing != tt.forcing {
				t.Fatalf("got %s (lossy %v, forcing %v), want %s (%v, %v): %s", got.Action, got.Lossy, got.Forcing, tt.want, tt.lossy, tt.forcing, got.Reason)
			}
			if asked := IDs(got.Ask); !slices.Equal(asked, IDs(nodes(tt.ask))) {
				t.Errorf("got %v asked, want %q", asked, tt.ask)
			}
			if !strings.Contains(got.Reason, tt.reason) || got.Reason == "" {
				t.Errorf("got reason %q, want one with %q", got.Reason, tt.reason)
			}
		})
	}
}
