package voters

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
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

// Rule determines which members are preferred as voters. The zero value prefers none. A rule
// uses only what a member declares when it joins, so cordons, load and shard moves never
// change the voters.
type Rule struct {
	// Role is the role of the split-brain strategy, or "".
	Role string
	// Hosts prefers the members that can own a shard, after those with Role. It has no
	// effect if no member has a role.
	Hosts bool
	// Max lets all members of the highest rank vote, up to this number. The number of voters stays
	// odd. Max must be 0 or at least 5.
	Max int
}

// For returns the rule for a split-brain strategy, which may be nil.
func For(s sbr.Strategy) Rule {
	if s == nil {
		return Rule{Hosts: true}
	}
	return Rule{Role: s.Parameters()["role"], Hosts: true}
}

// rank returns a member's priority as a voter. Higher ranks are preferred.
func (r Rule) rank(m *member.Member) int {
	owns := func(t member.Type) bool { return !t.Calls && m.HasRole(t.Role) }
	switch {
	case r.Role != "" && m.HasRole(r.Role):
		return 2
	case r.Hosts && slices.ContainsFunc(m.Types, owns):
		return 1
	}
	return 0
}

// Choose is [Rule.Choose] for the zero Rule.
func Choose(members []member.Member, voting func(member.NodeID) bool) []member.NodeID {
	return Rule{}.Choose(members, voting)
}

// Choose returns the members that should vote, as described in the package comment. voting
// reports whether a member currently votes. If no member is Up, leaving members keep their
// votes so that the last steps can be committed.
func (r Rule) Choose(members []member.Member, voting func(member.NodeID) bool) []member.NodeID {
	r.Hosts = r.Hosts && slices.ContainsFunc(members, func(m member.Member) bool { return len(m.Roles) > 0 })

	type candidate struct {
		*member.Member
		rank  int
		votes bool
		zone  int // its index in chosen
	}
	pool := make([]candidate, 0, 8)
	for _, want := range [...]member.Status{member.Up, member.Leaving, member.Exiting} {
		for i := range members {
			if m := &members[i]; m.Status == want {
				pool = append(pool, candidate{Member: m, rank: r.rank(m), votes: voting(m.ID)})
			}
		}
		if len(pool) > 0 {
			break
		}
	}

	// Within a rank, current voters come first, which avoids needless changes of the configuration.
	slices.SortFunc(pool, func(a, b candidate) int {
		switch {
		case a.rank != b.rank:
			return b.rank - a.rank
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
		c.zone = slices.Index(zones, c.Zone)
		if c.zone < 0 {
			c.zone, zones = len(zones), append(zones, c.Zone)
		}
	}

	chosen := make([]int, len(zones)) // voters by zone
	var out []member.NodeID
	seats := Count(len(pool), len(zones))
	if seats == 7 && pool[2].rank > pool[3].rank {
		seats = 5 // three are not a majority of seven
	}

	if r.Max > 0 {
		seats = min(seats, r.Max)
	}

	preferred := 0
	for preferred < len(pool) && pool[preferred].rank == pool[0].rank {
		preferred++
	}
	all := min(preferred, r.Max)
	if all%2 == 0 {
		all--
	}
	if all >= seats {
		seats = all
		pool = pool[:preferred]
	}

	for n := seats; n > 0; n-- {
		// The first of the pool in the zone with the fewest voters so far. A majority of the
		// seats is reserved for the highest rank that has members left.
		best, reserved := 0, 2*len(out) <= seats
		for i, c := range pool {
			if (!reserved || c.rank == pool[0].rank) && chosen[c.zone] < chosen[pool[best].zone] {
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

// Next is [Rule.Next] for the zero Rule.
func Next(members []member.Member, servers []Server, self member.NodeID, caughtUp func(member.NodeID) bool) Step {
	return Rule{}.Next(members, servers, self, caughtUp)
}

// Next returns the next single change, as seen by the leader self. caughtUp reports
// whether a non-voter's log is up to date.
func (r Rule) Next(members []member.Member, servers []Server, self member.NodeID, caughtUp func(member.NodeID) bool) Step {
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

	// Add the missing voters before removing live ones. Each starts as a non-voter, so that commits do not wait for it
	// while it catches up.
	want := r.Choose(members, func(id member.NodeID) bool { voter, _ := votes(id); return voter })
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
