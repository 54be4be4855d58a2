package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// detector starts the failure detector of a member, which knows that a leads.
func (b *bench) detector(self member.NodeID) *FailureDetector {
	d := NewFailureDetector(FailureDetectorRules{Self: self, Session: 3 * time.Second, Election: 2 * time.Second, Rank: 200 * time.Millisecond, Platform: true, TrustRefusals: true}, b.facts.Now)
	b.m = d
	b.facts.Members, b.facts.Left = b.facts.Table.Members(), 3*time.Second
	return d
}

func (b *bench) node(id member.NodeID) member.Node {
	m, _ := b.facts.Table.Member(id)
	return m.Node
}

// probes answers all probes in the same way until d has passed, and returns the other
// effects.
func (b *bench) probes(d time.Duration, e Evidence) (out []Effect) {
	b.t.Helper()
	at := func(now time.Time) { b.facts.Awake, b.facts.Now = b.facts.Awake.Add(now.Sub(b.facts.Now)), now }
	end := b.facts.Now.Add(d)
	for !b.next.After(end) {
		at(b.next)
		all := b.step(Tick{})
		for ; len(all) > 0; all = all[1:] {
			if p, ok := all[0].(ProbeNode); ok {
				all = append(all, b.step(Probed{p.Ref, e, "refused"})...)
			} else {
				out = append(out, all[0])
			}
		}
	}
	at(end)
	return out
}

func TestLeaderIsToldOfDeathUntilTableShowsIt(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	d := b.detector("b")
	probe := of[ProbeNode](b.step(Suspect{Node: b.node("c")}))
	if len(probe) != 1 || probe[0].Node.ID != "c" {
		t.Fatalf("got %v, want c probed at once", probe)
	}

	told := of[Tell](b.step(Probed{probe[0].Ref, ProvedDead, "refused"}))
	if len(told) != 1 || told[0].To.ID != "a" || told[0].Dead.ID != "c" || !d.IsDead("c") {
		t.Fatalf("got %v, want a told of c's death", told)
	}
	b.step(Done{Ref: told[0].Ref, OK: true})
	if again := of[Tell](b.pass(reportEvery)); len(again) != 1 {
		t.Errorf("got %v while the table shows c as up, want another report", again)
	}
	if _, err := b.facts.Table.Apply(b.facts.Table.Index+1, table.SetStatus{ID: "c", Status: member.Down}); err != nil {
		t.Fatal(err)
	}

	b.facts.Members = b.facts.Table.Members()
	if out := b.step(Tick{}); !slices.Equal(out, []Effect{Buried{"c"}}) {
		t.Errorf("got %v when the table shows c as down, want it buried", out)
	}
	if out := of[Tell](b.pass(time.Second)); len(out) > 0 {
		t.Errorf("got %v after that", out)
	}
}

func TestSurvivorsStandByRank(t *testing.T) {
	for self, rank := range map[member.NodeID]int{"b": 0, "c": 1} {
		b := newBench(t, "a", "b", "c")
		b.detector(self)
		out := b.step(Suspect{Node: b.node("a")})
		out = b.step(Probed{of[ProbeNode](out)[0].Ref, ProvedDead, "refused"})
		began := b.facts.Now
		for len(of[Stand](out)) == 0 && b.facts.Now.Sub(began) < time.Minute {
			b.facts.Now = b.next
			out = b.step(Tick{})
		}
		if took := b.facts.Now.Sub(began); took != time.Duration(rank)*200*time.Millisecond {
			t.Errorf("%s stands after %v, want 200 ms for each survivor before it", self, took)
		}
		if again := of[Stand](b.pass(2*time.Second - 1)); len(again) > 0 {
			t.Errorf("%s stands again, which aborts a slow election", self)
		}

		b.facts.Leader = b.node("b")
		if again := of[Stand](b.pass(time.Minute)); len(again) > 0 {
			t.Errorf("%s stands although b leads", self)
		}
	}
}

func TestNoCandidacyWithoutQuorum(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	d := b.detector("b")
	b.step(Missed{b.node("c"), ProvedDead, "replaced"})
	out := b.step(Suspect{Node: b.node("a")})
	out = append(b.step(Probed{of[ProbeNode](out)[0].Ref, ProvedDead, "refused"}), b.pass(time.Minute)...)
	if len(of[Stand](out)) > 0 || len(of[Trouble](out)) == 0 || !d.QuorumLost(b.facts) {
		t.Errorf("got %d candidacies and %d troubles with one voter of three, want none and some", len(of[Stand](out)), len(of[Trouble](out)))
	}
}

// A leader that hears of the death of all others would otherwise wait for its session to end.
func TestLostQuorumIsTrouble(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.detector("a")
	if out := b.step(Missed{b.node("b"), ProvedDead, "replaced"}); len(of[Trouble](out)) > 0 {
		t.Errorf("got %v with two voters of three", out)
	}
	if out := b.step(Missed{b.node("c"), ProvedDead, "replaced"}); len(of[Trouble](out)) != 1 {
		t.Errorf("got %v with one voter of three, want trouble", out)
	}
}

func TestSilentMemberIsUnreachableAndNotDead(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	d := b.detector("b")
	b.facts.Left = 0 // its own session is not renewed, so it asks the platform itself
	for _, p := range of[ProbeNode](b.step(Suspect{Node: b.node("c")})) {
		b.step(Probed{Ref: p.Ref})
	}

	asked := of[AskPlatform](b.probes(UnreachableAfter-time.Second, Silent))
	if len(asked) > 1 {
		t.Errorf("got %d queries of the platform before the first was answered", len(asked))
	}
	if got := d.Unreachable("a"); len(got) > 0 {
		t.Errorf("got %v unreachable too early", got)
	}

	b.probes(2*time.Second, Silent)
	if got := d.Unreachable("a"); !slices.Equal(got, []member.NodeID{"c"}) || d.IsDead("c") {
		t.Errorf("got %v unreachable, and c dead %v, want c and false", got, d.IsDead("c"))
	}
	out := b.probes(time.Second, Alive)
	if got := d.Unreachable("a"); len(got) > 0 || len(of[Noticed](out)) != 1 {
		t.Errorf("got %v unreachable and %v, want none and the news that c answers", got, out)
	}
}

func TestPlatformProvesDeath(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.facts.Leader = b.node("b")
	b.detector("b")
	asked := of[AskPlatform](b.step(Suspect{b.node("c"), true}))
	if len(asked) != 1 || len(asked[0].Nodes) != 1 {
		t.Fatalf("got %v, want the leader to ask about a member that misses renewals", asked)
	}
	if got := of[Certify](b.step(Stopped{asked[0].Ref, asked[0].Nodes})); len(got) != 1 || got[0].ID != "c" {
		t.Errorf("got %v, want c's death certified", got)
	}
}

func TestPlatformIsAskedOnceASecond(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.facts.Leader = b.node("b")
	b.detector("b")
	asked := 0
	out := b.step(Suspect{b.node("c"), true})
	for end := b.facts.Now.Add(10 * time.Second); b.facts.Now.Before(end); out = append(out, b.probes(500*time.Millisecond, Silent)...) {
		queries := of[AskPlatform](out)
		asked, out = asked+len(queries), nil
		for _, q := range queries {
			out = append(out, b.step(Stopped{Ref: q.Ref})...)
		}
	}
	if asked < 9 || asked > 12 { // one more at the first silent probe
		t.Errorf("got %d queries about a silent member in 10 s, want one a second", asked)
	}
}

// Answers to a roll call keep the list, and are encoded without the lock of the machine.
func TestListOfTheDeadIsInOrderAndNeverChanges(t *testing.T) {
	b := newBench(t, "a", "b")
	d := b.detector("b")
	b.step(Stopped{Nodes: []member.Node{{ID: "z"}, {ID: "b"}, {ID: "x"}, {ID: "z"}}})
	before := d.Proved()
	b.step(Stopped{Nodes: []member.Node{{ID: "y"}, {ID: "x"}, {ID: "c"}}})
	if want := []member.NodeID{"x", "z"}; !slices.Equal(before, want) {
		t.Errorf("got %v before more deaths were known, want %v", before, want)
	}
	if got, want := d.Proved(), []member.NodeID{"c", "x", "y", "z"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDistrustedRefusalIsSilence(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	d := b.detector("a")
	d.TrustRefusals = false
	b.step(Probed{of[ProbeNode](b.step(Suspect{Node: b.node("c")}))[0].Ref, Refuses, "refused"})
	b.step(Missed{b.node("b"), Refuses, "refused"})
	if out := b.probes(time.Minute, Refuses); len(of[Certify](out)) > 0 || d.IsDead("b") || d.IsDead("c") {
		t.Errorf("got %v, want no member believed dead", out)
	}
}

func TestBeliefInDeathIsRevoked(t *testing.T) {
	for name, revoke := range map[string]func(b *bench){
		"by a message":      func(b *bench) { b.step(Heard{"c"}) },
		"by a response":     func(b *bench) { b.step(Missed{Node: b.node("c"), Evidence: Alive}) },
		"by a silent probe": func(b *bench) { b.step(Missed{Node: b.node("c")}) },
	} {
		b := newBench(t, "a", "b", "c")
		d := b.detector("a")
		b.step(Missed{b.node("c"), Refuses, "refused"})
		if !d.IsDead("c") || len(d.Proved()) > 0 {
			t.Fatalf("got dead %v and %v proved after a refusal, want a belief without proof", d.IsDead("c"), d.Proved())
		}
		revoke(b)
		if d.IsDead("c") {
			t.Errorf("the belief was not revoked %s", name)
		}
	}
}

// A member that sends messages is not believed dead, even if connections to it are refused.
func TestMessagesOverrideRefusedConnections(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	d := b.detector("a")
	b.step(Missed{b.node("c"), Refuses, "refused"})
	b.probes(time.Second, Refuses)
	b.step(Heard{"c"})
	b.probes(time.Minute, Refuses)
	if d.IsDead("c") {
		t.Error("c is believed dead, want further refusals ignored")
	}
}

func TestListOfDeadNodesOnlyCausesProbes(t *testing.T) {
	for by, want := range map[member.NodeID]int{"a": 1, "removed": 0} {
		b := newBench(t, "a", "b", "c")
		d := b.detector("b")
		if got := of[ProbeNode](b.step(Reported{by, []member.NodeID{"b", "c"}})); len(got) != want || d.IsDead("c") {
			t.Errorf("list from %s: got %v and c dead %v, want %d probes and no death", by, got, d.IsDead("c"), want)
		}
	}
}

func TestRefusalsByQuorumSuspendSession(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.detector("c")
	if out := b.step(Missed{b.node("a"), Refuses, "refused"}); len(of[Suspend](out)) > 0 {
		t.Errorf("got %v when only the leader refuses", out)
	}
	if out := b.step(Missed{b.node("b"), Refuses, "refused"}); len(of[Suspend](out)) != 1 {
		t.Errorf("got %v when all others refuse, want the session suspended", out)
	}
}
