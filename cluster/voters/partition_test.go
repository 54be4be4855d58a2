package voters_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/voters"
	"github.com/holdfast-go/holdfast/sbr"
)

// fleet is a cluster whose voters settle after each change.
type fleet struct {
	members []member.Member
	voters  []member.NodeID
	joins   uint64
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
	f.voters = voters.For(sbr.KeepMajority{}).Choose(f.members, func(id member.NodeID) bool { return slices.Contains(f.voters, id) })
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
