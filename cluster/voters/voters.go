package voters

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Count returns the number of voters for n members in the given number of zones.
func Count(n, zones int) int {
	switch {
	case n <= 3:
		return n
	case n == 4:
		return 3
	case n >= 7 && zones > 3:
		return 7
	}
	return 5
}

// Choose returns the members that should vote: Up members, taken from one zone after
// the other, present voters first and then the oldest. When no member is Up, leaving
// members keep their votes so that the last steps can be committed.
func Choose(members []member.Member, voting func(member.NodeID) bool) []member.NodeID {
	type candidate struct {
		*member.Member
		votes bool
		zone  int // its index in chosen
	}
	pool := make([]candidate, 0, 8)
	for _, want := range [...]member.Status{member.Up, member.Leaving, member.Exiting} {
		for i := range members {
			if m := &members[i]; m.Status == want {
				pool = append(pool, candidate{Member: m, votes: voting(m.ID)})
			}
		}
		if len(pool) > 0 {
			break
		}
	}
	slices.SortFunc(pool, func(a, b candidate) int {
		switch {
		case a.votes == b.votes:
			return member.CompareAge(*a.Member, *b.Member)
		case a.votes:
			return -1
		}
		return 1
	})
	zones := make([]string, 0, 8)
	for i := range pool {
		c := &pool[i]
		if c.zone = slices.Index(zones, c.Zone); c.zone < 0 {
			c.zone, zones = len(zones), append(zones, c.Zone)
		}
	}
	chosen := make([]int, len(zones)) // voters by zone
	var out []member.NodeID
	for n := Count(len(pool), len(zones)); n > 0; n-- {
		// The first of the pool in the zone with the fewest voters so far.
		best := 0
		for i, c := range pool {
			if chosen[c.zone] < chosen[pool[best].zone] {
				best = i
			}
		}
		out = append(slices.Grow(out, n), pool[best].ID)
		chosen[pool[best].zone]++
		pool = slices.Delete(pool, best, best+1)
	}
	return out
}

// Server is one server of raft's configuration.
type Server struct {
	member.Node
	// Voter is false for a server that is still catching up.
	Voter bool
}

// Step is one change of raft's configuration.
type Step struct {
	Kind Kind
	// Node concerned; the zero value for None, Transfer and Wait.
	Node member.Node
}

// Kind of a [Step].
type Kind uint8

// Kinds of steps.
const (
	// None means that the configuration is right.
	None Kind = iota
	// Add a member as a non-voter, so that it catches up.
	Add
	// Promote a non-voter that has caught up.
	Promote
	// Remove a server from the configuration.
	Remove
	// Transfer the leadership first, because this leader must lose its vote.
	Transfer
	// Wait for a non-voter to catch up.
	Wait
)

// Next returns the next single change, as seen by the leader self. caughtUp reports
// whether a non-voter's log is up to date.
func Next(members []member.Member, servers []Server, self member.NodeID, caughtUp func(member.NodeID) bool) Step {
	// memberOf returns the zero values for a node that is no member.
	memberOf := func(id member.NodeID) (member.Node, member.Status) {
		for i := range members {
			if m := &members[i]; m.ID == id {
				return m.Node, m.Status
			}
		}
		return member.Node{}, 0
	}
	votes := func(id member.NodeID) (voter, server bool) {
		i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
		return i >= 0 && servers[i].Voter, i >= 0
	}
	// Dead servers first: they count against the quorum and never answer.
	for _, s := range servers {
		if n, status := memberOf(s.ID); s.ID != self && (n.ID == "" || status == member.Down) {
			return Step{Remove, s.Node}
		}
	}
	want := Choose(members, func(id member.NodeID) bool { voter, _ := votes(id); return voter })
	complete := true
	for _, id := range want {
		voter, server := votes(id)
		if voter {
			continue
		}
		switch n, status := memberOf(id); {
		case status == member.Exiting: // it has nothing left to do but to go
		case !server:
			return Step{Add, n}
		case caughtUp(id):
			return Step{Promote, n}
		default:
			complete = false
		}
	}
	if !complete {
		return Step{Kind: Wait}
	}
	for _, s := range servers {
		switch {
		case slices.Contains(want, s.ID):
		case s.ID == self:
			return Step{Kind: Transfer}
		default:
			return Step{Remove, s.Node}
		}
	}
	// All members are leaving: those that are done lose their vote.
	for _, s := range servers {
		if _, status := memberOf(s.ID); status == member.Exiting && s.ID != self {
			return Step{Remove, s.Node}
		}
	}
	return Step{}
}
