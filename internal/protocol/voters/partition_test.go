package voters_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/sbr"
)

// fleet is a cluster whose voters settle after each change.
type fleet struct {
	members []member.Member
	voters  []member.NodeID
	joins   uint64
	limit   int // voters.Rule.Max
}

func (f *fleet) addMember(zone string) {
	f.joins++
	node := member.Node{ID: member.NodeID(fmt.Sprint(f.joins)), Addr: fmt.Sprintf("10.0.0.%d:1", f.joins)}
	f.members = append(f.members, member.Member{Node: node, Status: member.Up, Zone: zone, JoinedAt: f.joins})
	f.settleVoters()
}

func (f *fleet) removeMember(id member.NodeID) {
	f.members = slices.DeleteFunc(f.members, func(m member.Member) bool { return m.ID == id })
	f.settleVoters()
}

func (f *fleet) settleVoters() {
	rule := voters.For(sbr.KeepMajority{})
	rule.Max = f.limit
	f.voters = rule.Choose(f.members, func(id member.NodeID) bool { return slices.Contains(f.voters, id) })
}

// checkPartition checks that the members that are cut off stop, and that the others continue.
func (f *fleet) checkPartition(t *testing.T, isCutOff func(m member.Member) bool) {
	t.Helper()
	for cutOff, want := range map[bool]sbr.Verdict{true: sbr.Stop, false: sbr.Continue} {
		side, votes := sbr.Side{Voters: f.voters, Store: true, AllowLossy: true}, 0
		for _, m := range f.members {
			side.Members = append(side.Members, sbr.Member{Member: m})
			if isCutOff(m) != cutOff {
				continue
			}

			side.Here = append(side.Here, m.ID)
			if slices.Contains(f.voters, m.ID) {
				votes++
			}
		}

		side.Quorum = 2*votes > len(f.voters)

		if got := sbr.Judge(sbr.KeepMajority{}, side); got.Verdict != want {
			t.Fatalf("%v of %d members with the voters %v: got %v, want %v", side.Here, len(f.members), f.voters, got, want)
		}
	}
}

// Cutting off one node, or one of three equally large zones, keeps the side with most members. That also holds
// after rolling updates, whether new nodes start before or after old ones stop.
func TestCommonPartitionsKeepMostMembers(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for size := 3; size <= 30; size++ {
		for _, zones := range [][]string{{""}, {"a", "b", "c"}} {
			var f fleet
			for i := range size { // one zone after the other, so that age alone would choose badly
				f.addMember(zones[i*len(zones)/size])
			}

			for _, surge := range []int{-1, 0, 1, size} {
				if surge >= 0 {
					f.replaceMembers(rnd, surge)
				}

				for _, one := range f.members {
					f.checkPartition(t, func(m member.Member) bool { return m.ID == one.ID })
				}
				for _, zone := range zones {
					if zone != "" && size%3 == 0 {
						f.checkPartition(t, func(m member.Member) bool { return m.Zone == zone })
					}
				}
			}
		}
	}
}

// If at most one member does not vote, any side with more than half of the members continues.
func TestMaxKeepsMostMembers(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for size := 3; size <= 30; size++ {
		for zones := 1; zones <= 4; zones++ {
			f := fleet{limit: max(7, size-1+size%2)}
			for range size {
				f.addMember(fmt.Sprint(rnd.IntN(zones)))
			}
			f.replaceMembers(rnd, rnd.IntN(size))

			before := slices.Sorted(slices.Values(f.voters))
			f.settleVoters()
			if after := slices.Sorted(slices.Values(f.voters)); !slices.Equal(after, before) || len(after) != size-1+size%2 {
				t.Fatalf("%d members: got the voters %v and then %v, want a stable odd set", size, before, after)
			}

			for range 20 {
				cutOff := map[member.NodeID]bool{}
				for _, i := range rnd.Perm(size)[:(size-1)/2] {
					cutOff[f.members[i].ID] = true
				}
				f.checkPartition(t, func(m member.Member) bool { return cutOff[m.ID] })
			}
		}
	}
}

func TestMaxOfFiveInFourZones(t *testing.T) {
	f := fleet{limit: 5}
	for _, zone := range "abcdabcd" {
		f.addMember(string(zone))
	}
	if len(f.voters) != 5 {
		t.Errorf("got the voters %v, want five", f.voters)
	}
}

func TestMaxWithRoles(t *testing.T) {
	for _, tt := range []struct{ backEnds, voters, frontEnds int }{{3, 5, 2}, {5, 5, 0}, {8, 7, 0}, {12, 9, 0}} {
		var f fleet
		for i := range 15 {
			f.addMember("")
			if i >= 15-tt.backEnds {
				f.members[i].Roles = []string{"back"}
			}
		}

		chosen := voters.Rule{Role: "back", Max: 9}.Choose(f.members, func(member.NodeID) bool { return false })
		front := slices.DeleteFunc(f.members, func(m member.Member) bool { return m.HasRole("back") || !slices.Contains(chosen, m.ID) })
		if len(chosen) != tt.voters || len(front) != tt.frontEnds {
			t.Errorf("got %d voters with %d front ends, want %+v", len(chosen), len(front), tt)
		}
	}
}

// replaceMembers replaces all members in random order, with up to surge additional members at a time.
func (f *fleet) replaceMembers(rnd *rand.Rand, surge int) {
	old := slices.Clone(f.members)
	rnd.Shuffle(len(old), func(i, j int) { old[i], old[j] = old[j], old[i] })

	for _, m := range old[:surge] {
		f.addMember(m.Zone)
	}
	for i, m := range old {
		f.removeMember(m.ID)
		if i+surge < len(old) {
			f.addMember(old[i+surge].Zone)
		}
	}
}
