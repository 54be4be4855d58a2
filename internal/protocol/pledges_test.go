package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// membersWith returns the members a, b, c and so on.
func membersWith(statuses ...member.Status) (out []member.Member) {
	for i, status := range statuses {
		out = append(out, member.Member{Node: member.Node{ID: member.NodeID(rune('a' + i))}, Status: status})
	}
	return out
}

func TestReportWaitsForPledge(t *testing.T) {
	p, now, members := NewPledges("a", 3*time.Second), time.Now(), membersWith(member.Up, member.Up, member.Up)
	if p.Give(now, "b", 0, members, false) > 0 || p.Give(now, "z", 0, members, true) > 0 || p.Give(now, "b", 0, members, true) != ShortPledge {
		t.Fatal("a pledge must be given only with a session, and only to a member")
	}

	wait := p.Report(now, "b", 1, members)
	if PledgeCovers(now.Add(ShortPledge), now.Add(wait)) || p.Report(now, "c", 1, members) != 0 {
		t.Errorf("got a wait of %v, want one that outlasts the pledge, and none for other nodes", wait)
	}
	if p.Give(now.Add(wait+3*time.Second), "b", 0, members, true) > 0 || p.Give(now.Add(4*time.Second), "b", 0, members, true) == 0 {
		t.Error("pledges must resume only after the reported node's session has expired")
	}
}

func TestLongPledgeIsKept(t *testing.T) {
	p, now, members := NewPledges("a", 3*time.Second), time.Now(), membersWith(member.Up, member.Up, member.Up)
	if got := p.Give(now, "b", time.Hour, members, true); got != LongPledge {
		t.Fatalf("got a pledge of %v, want %v", got, LongPledge)
	}
	p.Give(now, "b", ShortPledge, members, true)

	if stay := p.Exit(now); stay < LongPledge {
		t.Errorf("got a stay of %v, want one that outlasts the pledge", stay)
	}
	if got := p.Give(now, "c", LongPledge, members, true); got != 0 {
		t.Errorf("while exiting: got a pledge of %v, want none", got)
	}
	if wait := p.Report(now, "b", 1, members); wait < LongPledge {
		t.Errorf("got a wait of %v, want one that outlasts the pledge", wait)
	}
}

func TestPledgesOfDeadMemberAreAdopted(t *testing.T) {
	p, now, members := NewPledges("a", 3*time.Second), time.Now(), membersWith(member.Up, member.Up, member.Up, member.Down)
	p.Adopt(now, "d", members)
	if wait := p.Report(now, "b", 1, members); wait != 0 {
		t.Errorf("after the death of a former member: got a wait of %v, want none", wait)
	}

	p.Adopt(now, "c", members)
	if wait := p.Report(now, "b", 1, members); wait < LongPledge {
		t.Errorf("got a wait of %v, want one that outlasts any pledge", wait)
	}
}

func TestNextPledge(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ last, age, needed, want time.Duration }{
		{ShortPledge, 60 * ms, 61 * ms, ShortPledge},
		{ShortPledge, 240 * ms, 300 * ms, 500 * ms},
		{ShortPledge, time.Minute, time.Minute, LongPledge},
		{LongPledge, 60 * ms, 61 * ms, 985 * ms},
		{LongPledge, 4 * time.Second, 0, ShortPledge},
	} {
		if got := NextPledge(tt.last, tt.age, tt.needed); got != tt.want {
			t.Errorf("NextPledge(%v, %v, %v) = %v, want %v", tt.last, tt.age, tt.needed, got, tt.want)
		}
	}
}

func TestNeedsPledge(t *testing.T) {
	three, onlyVoter := membersWith(member.Up, member.Up, member.Joining), []voters.Server{{Node: member.Node{ID: "a"}, Voter: true}}
	if !NeedsPledge("a", three, false, onlyVoter) || !NeedsPledge("b", three, true, onlyVoter) {
		t.Error("a node that two others could remove needs no pledge")
	}
	if NeedsPledge("a", three, true, onlyVoter) || NeedsPledge("a", membersWith(member.Up, member.Up, member.Down), false, nil) {
		t.Error("a node that cannot be removed needs a pledge")
	}
}

func TestGuarantorsAreOrdered(t *testing.T) {
	p, now := NewPledges("b", 3*time.Second), time.Now()
	members := membersWith(member.Up, member.Up, member.Leaving, member.Up, member.Down, member.Up)
	p.Report(now, "f", 1, members)

	for first, want := range map[member.NodeID][]member.Node{"": {{ID: "d"}, {ID: "a"}, {ID: "c"}}, "a": {{ID: "a"}, {ID: "d"}, {ID: "c"}}} {
		if got := p.Guarantors(now, members, first); !slices.Equal(got, want) {
			t.Errorf("from %q: got %v, want %v", first, got, want)
		}
	}
}

func TestOverlapFollowsRemoval(t *testing.T) {
	p, now := NewPledges("a", 3*time.Second), time.Now()
	members, removed := membersWith(member.Up, member.Up, member.Exiting), membersWith(member.Up, member.Down)
	p.Report(now, "c", 1, members)
	if got := p.Overlap(now, 1, removed); got != 0 {
		t.Errorf("after a graceful exit: got %v, want 0", got)
	}

	p.Report(now, "b", 1, members)
	if p.Overlap(now, 1, members) != 0 || p.Overlap(now, 2, nil) != 0 {
		t.Error("got an overlap without a removal in this generation")
	}
	if got := p.Overlap(now, 1, removed); got <= 3*time.Second {
		t.Errorf("after a removal: got %v, want more than a session", got)
	}
}
