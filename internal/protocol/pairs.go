package protocol

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/sbr"
)

// pair identifies two members that cannot reach each other. a is the lower ID.
type pair struct{ a, b member.NodeID }

func pairOf(a, b member.NodeID) pair { return pair{min(a, b), max(a, b)} }

// brokenPairs tracks members that hold sessions but cannot reach each other.
type brokenPairs struct {
	since      map[pair]time.Time       // when each pair's current outage started
	ending     map[member.NodeID]string // why their sessions are being revoked
	keepReason string                   // why no member is downed, as last logged
	// reported is false if no member's last renewal lists another one as unreachable.
	reported bool
}

// observe records the current reports, and returns the pairs that have been broken for at least stable. It returns
// nil until the situation has settled: either all pairs have been broken for that long, or at least one has
// been broken for twice as long.
func (p *brokenPairs) observe(now time.Time, reports []sbr.Observation, stable time.Duration) []sbr.Observation {
	current := make(map[pair]sbr.Observation, len(reports))
	for _, o := range reports {
		current[pairOf(o.Observer, o.Subject)] = o
	}

	// A pair must be broken without interruption, so its timer restarts if it is missing from the reports.
	for k := range p.since {
		if _, ok := current[k]; !ok {
			delete(p.since, k)
		}
	}

	if len(current) == 0 {
		return nil
	}
	if p.since == nil {
		p.since = make(map[pair]time.Time)
	}

	var ripe []sbr.Observation
	var longest time.Duration
	for k, o := range current {
		if _, ok := p.since[k]; !ok {
			p.since[k] = now
		}
		if d := now.Sub(p.since[k]); d >= stable {
			ripe = append(ripe, o)
			longest = max(longest, d)
		}
	}

	if len(ripe) < len(current) && longest < 2*stable {
		return nil
	}

	// Map iteration is random, and the state machine must be deterministic.
	slices.SortFunc(ripe, func(a, b sbr.Observation) int {
		return cmp.Or(cmp.Compare(a.Observer, b.Observer), cmp.Compare(a.Subject, b.Subject))
	})
	return ripe
}

// reachableAgain returns the members that no longer need to be downed, because all other members can reach them again.
func (p *brokenPairs) reachableAgain() []member.NodeID {
	var out []member.NodeID
	for id := range p.ending {
		still := false
		for k := range p.since {
			still = still || k.a == id || k.b == id
		}
		if !still {
			delete(p.ending, id)
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// downDisconnected downs members until the remaining ones can all reach each other. To keep a shard from having
// two owners, it first revokes a member's session, and downs the member only after the session has expired.
func (l *Leader) downDisconnected(f *Facts, held []session.Held) {
	p := &l.pairs
	if len(p.since) == 0 && len(p.ending) == 0 && !l.hasBrokenPairs() {
		return
	}
	hearing := l.book.Hearing(f.Now, held)
	members := make(map[member.NodeID]member.Member, len(held))
	for _, m := range held {
		members[m.ID] = m.Member
	}

	candidates := slices.Clone(hearing)
	for _, id := range slices.Sorted(maps.Keys(p.ending)) {
		if m, ok := members[id]; ok && m.Status != member.Down {
			candidates = append(candidates, id)
		}
	}

	ripe := p.observe(f.Now, l.observations(candidates), l.Sessions.StableAfter)
	for _, id := range p.reachableAgain() {
		l.book.Restore(id, session.Disconnected, f.Now)
		l.reportDecision(Spared, "all others reach it again", session.Verdict{Member: members[id]})
	}

	l.endDisconnected(f.Now, members)
	if len(ripe) > 0 && len(p.ending) == 0 {
		l.chooseMembersToDown(f, ripe, held, members, hearing)
	}
}

// hasBrokenPairs reports whether any member has reported that it cannot reach another.
func (l *Leader) hasBrokenPairs() bool {
	if !l.pairs.reported {
		return false
	}
	for _, r := range l.lastRenewal {
		if len(r.Unreachable) > 0 {
			return true
		}
	}
	l.pairs.reported = false
	return false
}

// observations returns the reports in which one of the given members cannot reach another. It ignores reports
// about this leader, because a member that renews can evidently reach it.
func (l *Leader) observations(among []member.NodeID) []sbr.Observation {
	in := make(map[member.NodeID]bool, len(among))
	for _, id := range among {
		in[id] = true
	}
	var out []sbr.Observation
	for _, id := range among {
		for _, to := range l.lastRenewal[id].Unreachable {
			if in[to] && to != id && to != l.Self {
				out = append(out, sbr.Observation{Observer: id, Subject: to})
			}
		}
	}
	return out
}

// chooseMembersToDown decides which members to down: a vertex cover of the broken pairs.
func (l *Leader) chooseMembersToDown(f *Facts, ripe []sbr.Observation, held []session.Held, members map[member.NodeID]member.Member, hearing []member.NodeID) {
	view := sbr.View{Self: l.Self, Observations: ripe}
	for _, m := range held {
		if m.Status == member.Down {
			continue
		}
		view.Members = append(view.Members, sbr.Member{Member: m.Member})
		if !slices.Contains(hearing, m.ID) {
			view.Unreachable = append(view.Unreachable, m.ID)
		}
	}

	votes := Voting(f.Raft.Servers())
	if len(votes) == 0 {
		return // the configuration is unknown
	}
	d := sbr.Cover(view, []member.NodeID{l.Self})
	down, why := limitDowns(d.Down, len(view.Members), votes, hearing)
	reason, pairs := d.Reason.String(), namePairs(ripe, members)
	if why != "" && why != l.pairs.keepReason {
		l.emit(Decided{What: Stay, Reason: why + "; " + reason, Pairs: pairs})
	}

	l.pairs.keepReason = why
	for _, id := range down {
		l.book.Revoke(id, session.Disconnected)
		if l.pairs.ending == nil {
			l.pairs.ending = make(map[member.NodeID]string)
		}
		l.pairs.ending[id] = reason
		l.emit(Decided{What: WillDown, Reason: reason, About: []session.Verdict{{Member: members[id]}}, Pairs: pairs})
	}
}

// limitDowns returns the members of down that may be downed now, and the reason if it omits any. It returns
// none if down contains more than half of the members. It omits voters that are needed for a quorum, which are
// downed later, after other members have replaced them as voters.
func limitDowns(down []member.NodeID, members int, votes []member.Node, hearing []member.NodeID) (now []member.NodeID, why string) {
	if 2*len(down) > members {
		return nil, fmt.Sprintf("%d of %d members would have to be downed: more likely, the network separates all of them; make sure that the members can reach each other's cluster port", len(down), members)
	}
	left := 0
	for _, v := range votes {
		if slices.Contains(hearing, v.ID) {
			left++
		}
	}

	for _, id := range down {
		if slices.ContainsFunc(votes, func(v member.Node) bool { return v.ID == id }) {
			if left-1 < len(votes)/2+1 {
				why = fmt.Sprintf("only %d of %d voters hold sessions, and the remaining ones must be a quorum", left, len(votes))
				continue
			}
			left--
		}
		now = append(now, id)
	}
	return now, why
}

// endDisconnected downs the members whose revoked session has expired.
func (l *Leader) endDisconnected(now time.Time, members map[member.NodeID]member.Member) {
	for _, id := range slices.Sorted(maps.Keys(l.pairs.ending)) {
		m, ok := members[id]
		switch {
		case !ok || m.Status == member.Down:
			delete(l.pairs.ending, id)
		case l.book.Ended(id, now):
			l.downMember(m, l.pairs.ending[id])
		}
	}
}

// downMember downs a member whose revoked session has expired.
func (l *Leader) downMember(m member.Member, reason string) {
	if l.endSession(m.ID, table.SetStatus{ID: m.ID, Status: member.Down}) {
		l.reportDecision(Downed, reason, session.Verdict{Member: m})
	}
}

// namePairs formats up to 16 pairs, using the members' addresses.
func namePairs(pairs []sbr.Observation, members map[member.NodeID]member.Member) string {
	const shown = 16
	var out []string
	for i, o := range pairs {
		if i == shown {
			out = append(out, fmt.Sprintf("and %d more", len(pairs)-shown))
			break
		}
		out = append(out, members[o.Observer].Addr+" cannot reach "+members[o.Subject].Addr)
	}
	return strings.Join(out, ", ")
}
