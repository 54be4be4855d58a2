package bootstrap

import (
	"cmp"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Seed is a member through which other nodes can join.
type Seed struct {
	ID member.NodeID `json:"id"`
	// Addr is the host:port of its cluster listener.
	Addr string `json:"addr"`
	// Status is the text of a member.Status.
	Status string `json:"status"`
}

// maxSeeds is the maximum number of seeds in a probe response.
const maxSeeds = 5

// SeedsOf chooses a few members of v through which other nodes can join. It
// prefers members that are Up, and then older members, because those are likely to stay
// in the cluster longest. It never chooses a member that is Exiting, Down or Removed.
//
// Internal to Holdfast: it can change in any release.
func SeedsOf(v member.View) []Seed {
	members := slices.DeleteFunc(slices.Clone(v.Members), func(m member.Member) bool { return seedRank(m.Status) == seedNever })
	slices.SortFunc(members, func(a, b member.Member) int {
		return cmp.Or(cmp.Compare(seedRank(a.Status), seedRank(b.Status)), member.CompareAge(a, b))
	})
	seeds := []Seed{}
	for _, m := range members[:min(len(members), maxSeeds)] {
		seeds = append(seeds, Seed{ID: m.ID, Addr: m.Addr, Status: m.Status.String()})
	}
	return seeds
}

// seedNever is the rank of members that are never seeds.
const seedNever = 3

// seedRank orders statuses by how well other nodes can join through such a member.
func seedRank(s member.Status) int {
	switch s {
	case member.Up:
		return 0
	case member.Joining:
		return 1
	case member.Leaving:
		return 2
	case member.Exiting, member.Down, member.Removed:
	}
	return seedNever
}

// rank returns the seedRank of the seed's status. Unknown statuses come last.
func (s Seed) rank() int {
	for _, status := range []member.Status{member.Up, member.Joining, member.Leaving} {
		if s.Status == status.String() {
			return seedRank(status)
		}
	}
	return seedNever
}
