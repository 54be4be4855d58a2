package sbr

import "github.com/holdfast-go/holdfast/cluster/member"

// links holds the members that cannot reach some members of a side, but can reach
// others.
type links struct {
	// cycle has the members that cannot reach another member, and that another member
	// cannot reach. A clean partition or a crash produces none, because neither side
	// hears the observations of the other.
	cycle map[member.NodeID]bool
	// seen has both ends of each link whose unreachable end nevertheless has the
	// current view.
	seen map[member.NodeID]bool
}

func (l links) includes(id member.NodeID) bool { return l.cycle[id] || l.seen[id] }
func (l links) found() bool                    { return len(l.cycle)+len(l.seen) > 0 }

// indirectlyConnected returns the indirectly connected members.
func (pv *preparedView) indirectlyConnected() links {
	observers, subjects := make(map[member.NodeID]bool), make(map[member.NodeID]bool)
	for _, r := range pv.observations {
		observers[r.Observer], subjects[r.Subject] = true, true
	}
	l := links{cycle: make(map[member.NodeID]bool), seen: make(map[member.NodeID]bool)}
	for id := range observers {
		if subjects[id] {
			l.cycle[id] = true
		}
	}

	for _, r := range pv.observations {
		if pv.seen[r.Subject] {
			l.seen[r.Observer], l.seen[r.Subject] = true, true
		}
	}
	return l
}

// withoutBrokenLinks decides again as if the broken links among the indirectly
// connected members did not exist, in case a partition or a crash happened as well. It
// returns the members that this second decision downs, and why. It fails when there are
// still broken links.
func (pv *preparedView) withoutBrokenLinks(s Strategy, ic links) (down map[member.NodeID]bool, why string, err error) {
	othersUnreachable := false
	for id := range pv.unreachable {
		othersUnreachable = othersUnreachable || !ic.includes(id)
	}
	if !othersUnreachable {
		return nil, "", nil
	}

	downable := make(map[member.NodeID]bool)
	for _, m := range pv.downable() {
		downable[m.ID] = true
	}
	var records []Observation
	for _, r := range pv.observations {
		broken := (ic.cycle[r.Observer] && ic.cycle[r.Subject]) || (ic.seen[r.Observer] && ic.seen[r.Subject])
		if downable[r.Observer] && downable[r.Subject] && !broken {
			records = append(records, r)
		}
	}

	again := pv.withObservations(records)
	p := s.propose(again)
	if p.action == DownIndirect {
		return nil, "", errDoubleIndirect
	}
	down, _, err = again.nodesToDown(s, p.action)
	return down, "without those links: " + p.explanation, err
}
