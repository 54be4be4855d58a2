package protocol

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

func TestFloorComesFromMajority(t *testing.T) {
	lost, never := FloorHeard{Lost: true}, FloorHeard{}
	heard := func(d time.Duration) FloorHeard { return FloorHeard{Heard: true, Age: d} }
	for _, tt := range []struct {
		name    string
		answers []FloorHeard // of three voters
		last    time.Duration
		want    time.Duration // before now; 0: it is not known
	}{
		{"one answer", []FloorHeard{heard(time.Second)}, time.Hour, 0},
		{"two answers", []FloorHeard{heard(100 * time.Second), heard(200 * time.Second)}, time.Hour, 96 * time.Second},
		{"one lost", []FloorHeard{lost, never, heard(100 * time.Second)}, time.Hour, 96 * time.Second},
		{"a late answer changes nothing", []FloorHeard{never, heard(100 * time.Second), heard(time.Second)}, time.Hour, 96 * time.Second},
		{"two lost", []FloorHeard{lost, never, lost}, time.Hour, time.Nanosecond},
		{"the previous generation ended later", []FloorHeard{never, never}, time.Minute, time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newBench(t, "a", "b", "c")
			l := NewLeader(Rules{Self: "a", Generation: &Generation{Number: 1, Floor: b.facts.Now.Add(-tt.last)}, Sessions: timing}, b.facts.Now)
			b.m = l
			asked := of[AskFloor](b.step(Tick{}))
			if len(asked) != 3 {
				t.Fatalf("got %v, want all voters asked", asked)
			}
			for i, a := range tt.answers {
				a.Ref = asked[i].Ref
				b.step(a)
			}
			known := l.floor.missing == 0
			if got := l.book.Silence("b", b.facts.Now); known != (tt.want > 0) || (known && got.Round(time.Millisecond) != tt.want.Round(time.Millisecond)) {
				t.Errorf("got the floor known %v, %v ago, want %v ago", known, got, tt.want)
			}
		})
	}
}

func TestMembersAdvance(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.leader()
	index := b.facts.Table.Index
	apply := func(cmd table.Command) {
		t.Helper()
		index++
		if _, err := b.facts.Table.Apply(index, cmd); err != nil {
			t.Fatal(err)
		}
	}
	// commits returns the next status of each member that gets one.
	commits := func(out []Effect) (next map[member.NodeID]member.Status) {
		next = map[member.NodeID]member.Status{}
		for _, e := range of[Commit](out) {
			if c, ok := e.Cmd.(table.SetStatus); ok {
				next[c.ID] = c.Status
				apply(c)
				b.step(Committed{e.Ref, Applied})
			}
		}
		return next
	}
	apply(table.Join{Member: member.Member{Node: member.Node{ID: "d", Addr: "d:1"}, Status: member.Joining}})
	if got := commits(b.pass(time.Second)); len(got) > 0 {
		t.Errorf("got %v before d has renewed", got)
	}

	var out []Effect
	for _, e := range of[Commit](b.step(Requested{Renewal: Renewal{ID: "d", Generation: 1, Applied: index}, From: "d"})) {
		out = append(out, b.step(Committed{e.Ref, Applied})...)
	}
	if got := commits(out); got["d"] != member.Up {
		t.Errorf("got %v when d has renewed with the table that lists it, want it up", got)
	}

	apply(table.SetStatus{ID: "d", Status: member.Leaving})
	apply(table.SetStatus{ID: "d", Status: member.Exiting})
	if got := commits(b.pass(time.Second)); got["d"] != 0 {
		t.Errorf("got %v, want d to stay until it can hear of its removal", got)
	}

	joined := func() Membership {
		m, _ := b.facts.Table.Member("d")
		return Membership{m.ID, m.JoinedAt}
	}
	removal := of[Commit](b.step(Pushing{joined()}))
	if len(removal) != 1 || removal[0].Cmd != (table.SetStatus{ID: "d", Status: member.Removed}) {
		t.Fatalf("got %v when d gets the leader's pushes, want it removed", removal)
	}

	// The answer to d's first request was lost, so it has joined again before the leader hears of the removal.
	apply(removal[0].Cmd)
	apply(table.Join{Member: member.Member{Node: member.Node{ID: "d", Addr: "d:1"}, Status: member.Joining}})
	b.step(Pushing{joined()})
	b.step(Committed{removal[0].Ref, Applied})
	apply(table.SetStatus{ID: "d", Status: member.Leaving})
	apply(table.SetStatus{ID: "d", Status: member.Exiting})
	if got := commits(b.pass(time.Second)); got["d"] != member.Removed {
		t.Errorf("got %v when d leaves again, want it removed", got)
	}
}

func TestStatusChangeIsProposedOnce(t *testing.T) {
	b := newBench(t, "a", "b")
	b.leader()
	b.facts.Raft = &fakeRaft{servers: b.facts.Raft.Servers()[:1]}
	if _, err := b.facts.Table.Apply(b.facts.Table.Index+1, table.SetStatus{ID: "b", Status: member.Down}); err != nil {
		t.Fatal(err)
	}
	proposed := 0
	for _, e := range of[Commit](b.pass(2 * time.Second)) { // the commit takes longer
		if e.Cmd == (table.SetStatus{ID: "b", Status: member.Removed}) {
			proposed++
		}
	}
	if proposed != 1 {
		t.Errorf("got the removal of b proposed %d times, want once", proposed)
	}
}
