package sbr

import (
	"cmp"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Member is a cluster member with the additional fields that strategies use.
type Member struct {
	member.Member
	// WeaklyUp is true if the member was admitted while other members were unreachable.
	// Holdfast never sets this field. It exists for views that come from other systems.
	//
	// The strategies treat a weakly-up member like a Joining one. They do not count it
	// when comparing sides, but they down it if its side loses.
	WeaklyUp bool
	// Center is the member's data center. It is always "" in a Holdfast cluster. Each
	// data center decides independently: the strategies count and down only the members
	// in the same data center as [View.Self].
	Center string
}

// Observation means that Observer cannot reach Subject.
type Observation struct {
	Observer, Subject member.NodeID
}

// View is one side's knowledge of the cluster at the time of a decision. Functions
// in this package neither retain nor modify it.
type View struct {
	// Self is the node that makes the decision. If the decision downs this node, it comes
	// last in [Decision.Down]. The node's data center is taken from its entry in Members,
	// if it has one.
	Self member.NodeID
	// Members of all sides, in any order.
	Members []Member
	// Unreachable lists the members that a node on this side cannot reach.
	Unreachable []member.NodeID
	// Observations are the broken connections. They reveal members that reach only a
	// part of their side.
	Observations []Observation
	// Seen lists the members that are known to have received the current view. A member
	// that is in both Seen and Unreachable must have received the view through another
	// node. The resolver treats such a member as indirectly connected rather than cut
	// off.
	Seen []member.NodeID
}

// UnreachableOf returns the members that at least one observation reports as unreachable,
// in address order. It ignores an observation in these cases:
//
//   - The observer has been downed.
//   - The observer and the subject are in different data centers.
//   - The observer and the subject are the same member.
func UnreachableOf(members []Member, observations []Observation) []member.NodeID {
	byID := make(map[member.NodeID]Member, len(members))
	for _, m := range members {
		byID[m.ID] = m
	}
	subjects := make(map[member.NodeID]bool)
	for _, o := range observations {
		from, ok := byID[o.Observer]
		to, ok2 := byID[o.Subject]
		if ok && ok2 && o.Observer != o.Subject && from.Status != member.Down && from.Center == to.Center {
			subjects[o.Subject] = true
		}
	}

	var out []member.NodeID
	for _, m := range byAddress(members) {
		if subjects[m.ID] {
			out = append(out, m.ID)
		}
	}
	return out
}

// Leader chooses a member to act for the side of v.Self, for use when no leader has been
// elected. It returns the reachable member with the lowest address, preferring members
// that are Up or Leaving. v.Self always counts as reachable. A member that is Down is
// never chosen. The second result is false if no member qualifies.
func Leader(v View) (member.NodeID, bool) {
	pv := prepareWith(v, "", compareLeadership)
	for _, m := range pv.members {
		if m.Status != member.Down && m.Status != member.Removed && (m.ID == v.Self || !pv.unreachable[m.ID]) {
			return m.ID, true
		}
	}
	return "", false
}

// Oldest returns the oldest counted member on Self's side that has role.
func Oldest(v View, role string) (member.NodeID, bool) {
	pv := prepareWith(v, role, compareAge)
	for _, m := range pv.countedMembers(counting{}) {
		if m.ID == v.Self || !pv.unreachable[m.ID] {
			return m.ID, true
		}
	}
	return "", false
}

func compareAddress(a, b Member) int {
	return cmp.Or(member.CompareAddr(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID))
}

func compareAge(a, b Member) int { return member.CompareAge(a.Member, b.Member) }

func compareLeadership(a, b Member) int {
	return cmp.Or(cmp.Compare(leadershipRank(a), leadershipRank(b)), compareAddress(a, b))
}

func leadershipRank(m Member) int {
	switch m.Status {
	case member.Joining:
		if m.WeaklyUp {
			return 1
		}
		return 2
	case member.Exiting:
		return 3
	case member.Down, member.Removed:
		return 4
	case member.Up, member.Leaving:
		return 0
	}
	return 4
}

func byAddress(members []Member) []Member {
	return slices.SortedFunc(slices.Values(members), compareAddress)
}

// preparedView is a view prepared for a decision: it is restricted to Self's data
// centre, has its members in the strategy's order, and sets for lookups.
type preparedView struct {
	self         member.NodeID
	role         string
	members      []Member
	byAddress    []Member
	unreachable  map[member.NodeID]bool
	observations []Observation
	seen         map[member.NodeID]bool
}

func prepare(v View, s Strategy) *preparedView {
	role, order := s.countingRule()
	return prepareWith(v, role, order)
}

// prepareWith restricts v to the members of this node's data center, and sorts them by order.
func prepareWith(v View, role string, order func(a, b Member) int) *preparedView {
	center := ""
	for _, m := range v.Members {
		if m.ID == v.Self {
			center = m.Center
		}
	}

	pv := &preparedView{self: v.Self, role: role, unreachable: make(map[member.NodeID]bool), seen: make(map[member.NodeID]bool)}
	known := make(map[member.NodeID]bool, len(v.Members))
	pv.byAddress = slices.Grow(pv.byAddress, len(v.Members))
	for _, m := range v.Members {
		if m.Center == center && m.Status != member.Removed && !known[m.ID] {
			known[m.ID] = true
			pv.byAddress = append(pv.byAddress, m)
		}
	}

	slices.SortFunc(pv.byAddress, compareAddress)
	pv.members = slices.Clone(pv.byAddress)
	slices.SortStableFunc(pv.members, order)

	for _, id := range v.Unreachable {
		if known[id] {
			pv.unreachable[id] = true
		}
	}

	for _, o := range v.Observations {
		if known[o.Observer] && known[o.Subject] {
			pv.observations = append(pv.observations, o)
		}
	}

	for _, id := range v.Seen {
		pv.seen[id] = true
	}
	return pv
}

// withObservations returns the view with other observations. They determine which members are
// unreachable.
func (pv *preparedView) withObservations(records []Observation) *preparedView {
	next := *pv
	next.observations = records
	next.unreachable = make(map[member.NodeID]bool)
	for _, r := range records {
		next.unreachable[r.Subject] = true
	}
	return &next
}

// counting selects which members count besides those that certainly do. Down and
// Exiting members never count.
type counting struct {
	// possiblyUp includes Joining and weakly-up members, which another side may have
	// seen come up.
	possiblyUp bool
	// certainlyStaying excludes Leaving members, which another side may have
	// seen exit.
	certainlyStaying bool
}

func isJoining(m Member) bool { return m.Status == member.Joining || m.WeaklyUp }

func (c counting) includes(m Member) bool {
	switch {
	case m.Status == member.Down || m.Status == member.Exiting || m.Status == member.Removed:
		return false
	case isJoining(m):
		return c.possiblyUp
	case m.Status == member.Leaving:
		return !c.certainlyStaying
	}
	return true
}

// countedMembers returns the members that c includes and that have the view's role.
func (pv *preparedView) countedMembers(c counting) []Member {
	out := make([]Member, 0, len(pv.members))
	for _, m := range pv.members {
		if c.includes(m) && m.HasRole(pv.role) {
			out = append(out, m)
		}
	}
	return out
}

// splitBySide separates the counted members into those on this side and the others.
func (pv *preparedView) splitBySide(c counting) (here, there []Member) {
	for _, m := range pv.countedMembers(c) {
		if pv.unreachable[m.ID] {
			there = append(there, m)
		} else {
			here = append(here, m)
		}
	}
	return here, there
}

// downable returns the members that a decision may down: all except those that are
// already Down or Exiting. The role restricts which members count, not which are
// downed.
func (pv *preparedView) downable() []Member {
	var out []Member
	for _, m := range pv.members {
		if (counting{possiblyUp: true}).includes(m) {
			out = append(out, m)
		}
	}
	return out
}
