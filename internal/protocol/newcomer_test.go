package protocol

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

func TestNewcomerFormsOnlyWhenNoOtherClusterMayContinue(t *testing.T) {
	a, b, c := member.Node{ID: "a", Addr: "a:1"}, member.Node{ID: "b", Addr: "b:1"}, member.Node{ID: "c", Addr: "c:1"}
	self := member.Node{ID: "n", Addr: "n:1"}
	row := generation.Row{Generation: 7, Owner: a.String(), Voters: []member.Node{a, b, c}, Lease: time.Minute}
	own := generation.Row{Generation: 7, Owner: self.String(), Voters: []member.Node{self}}
	for _, tt := range []struct {
		name string
		n    Newcomer
		want Forming
		held bool
	}{
		{"no earlier cluster", Newcomer{}, ClaimNext, false},
		{"closed by its last member", Newcomer{Row: generation.Row{Generation: 7}}, ClaimNext, false},
		{"its only process has ended", Newcomer{Row: row, Ended: true}, ClaimNext, false},
		{"an earlier try claimed it", Newcomer{Row: own}, Resume, true},
		{"the lease still lasts", Newcomer{Row: row, Leased: true, Left: time.Second}, ProbeVoters, true},
		{"the lease is over", Newcomer{Row: row, Leased: true, Left: -1}, ClaimNext, true},
		{"no lease", Newcomer{Row: row, Left: -1}, ProbeVoters, true},
		{"most are dead, but one answers", Newcomer{Row: row, Voters: map[member.NodeID]Evidence{"a": ProvedDead, "b": ProvedDead, "c": Alive}}, VoterAlive, true},
		{"most are dead", Newcomer{Row: row, Voters: map[member.NodeID]Evidence{"a": ProvedDead, "b": ProvedDead}}, ClaimNext, true},
		{"most refuse", Newcomer{Row: row, Voters: map[member.NodeID]Evidence{"a": ProvedDead, "b": Refuses}}, VotersRefuse, true},
		{"most refuse, and the claim is quiet", Newcomer{Row: row, Quiet: true, Voters: map[member.NodeID]Evidence{"a": Refuses, "b": Refuses}}, ClaimNext, true},
		{"most are silent, and the claim is quiet", Newcomer{Row: row, Quiet: true, Voters: map[member.NodeID]Evidence{"a": Refuses}}, VotersSilent, true},
		{"most are silent", Newcomer{Row: row, Voters: map[member.NodeID]Evidence{"a": ProvedDead}}, VotersSilent, true},
	} {
		tt.n.Self = self
		if got := tt.n.Decide(); got != tt.want || tt.n.Held() != tt.held {
			t.Errorf("%s: got %v, held %v, want %v, held %v", tt.name, got, tt.n.Held(), tt.want, tt.held)
		}
	}
}

func TestAnotherNodesClaimIsNotTakenForOwn(t *testing.T) {
	self, other := member.Node{ID: "a", Addr: "a:1"}, member.Node{ID: "b", Addr: "b:1"}
	now := time.Unix(1_000_000, 0)
	next := generation.Row{}.SuccessorAt(self, now)
	theirs := generation.Row{}.SuccessorAt(other, now)
	for _, tt := range []struct {
		name    string
		have    generation.Row
		swapped bool
		want    bool
	}{
		{"this try", next, true, true},
		{"an earlier try", next, false, true},
		{"another node", theirs, false, false},
		{"an earlier generation of this node", next.SuccessorAt(self, now), false, false},
	} {
		if got := Claimed(self, next, tt.have, tt.swapped); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestFormingIsOverdueWhenFirstNodeHasFailed(t *testing.T) {
	self := member.Node{ID: "n", Addr: "n:1"}
	for _, tt := range []struct {
		n                Newcomer
		earlier, overdue bool
	}{
		{Newcomer{}, false, false},
		{Newcomer{Row: generation.Row{Generation: 1}, Left: -time.Hour}, true, false},
		{Newcomer{Row: generation.Row{Generation: 1}, Leased: true, Left: -FormingTimeout}, true, false},
		{Newcomer{Row: generation.Row{Generation: 1}, Leased: true, Left: -FormingTimeout - 1}, true, true},
		{Newcomer{Self: self, Row: generation.Row{Generation: 1, Owner: self.String(), Voters: []member.Node{self}}, Leased: true, Left: time.Minute}, true, true}, // its answers keep the others from claiming
	} {
		if earlier, overdue := tt.n.Earlier(); earlier != tt.earlier || overdue != tt.overdue {
			t.Errorf("%+v: got %v, %v, want %v, %v", tt.n, earlier, overdue, tt.earlier, tt.overdue)
		}
	}
}
