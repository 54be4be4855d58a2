package protocol

import (
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
)

// OrderDown revokes the session of a member that an operator has asked to down, or returns the reason for
// rejecting the request. The member is downed when its session has expired. The check and the revocation happen
// in one call, because two requests may each leave a quorum but together destroy it.
func (l *Leader) OrderDown(f *Facts, m member.Member) (why string) {
	why = l.WhyNotDown(f, m)
	if why == "" {
		l.book.Revoke(m.ID, session.Ordered)
	}
	return why
}

// WhyNotDown returns the reason why an operator must not down m now, or "" if the other members can continue
// without it.
func (l *Leader) WhyNotDown(f *Facts, m member.Member) string {
	going := map[member.NodeID]bool{m.ID: true}
	for _, id := range l.book.Revoked(session.Ordered) {
		going[id] = true
	}
	others := 0
	for _, o := range f.Table.Members() {
		if !going[o.ID] && o.Status == member.Up && !l.book.Suspended(o.ID, f.Now) {
			others++
		}
	}

	if others == 0 {
		return fmt.Sprintf("%s is the last member that can own shards: stop its process to end the cluster", m.Node)
	}
	votes := Voting(f.Raft.Servers())
	if len(votes) == 0 {
		return "this leader does not know the voters: order it again"
	}

	left := 0
	for _, v := range votes {
		if !going[v.ID] && (v.ID == l.Self || !l.book.Suspended(v.ID, f.Now)) {
			left++
		}
	}

	if slices.ContainsFunc(votes, func(v member.Node) bool { return v.ID == m.ID }) && left < len(votes)/2+1 {
		return fmt.Sprintf("without %s only %d of %d voters would remain, which is not a quorum: order it again when another member has replaced the last voter that left, or let the node leave", m.Node, left, len(votes))
	}
	return ""
}

// downOrdered downs the members that were passed to OrderDown, once their sessions have expired.
func (l *Leader) downOrdered(f *Facts) {
	for _, id := range l.book.Revoked(session.Ordered) {
		if m, ok := f.Table.Member(id); ok && m.Status != member.Down && l.book.Ended(id, f.Now) {
			l.downMember(m, "an operator ordered it")
		}
	}
}
