package protocol

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/table"
	"github.com/holdfast-go/holdfast/cluster/voters"
)

// Membership is one membership of a node, which may be removed while it joins, and accepted again.
type Membership struct {
	ID       member.NodeID
	JoinedAt uint64
}

// Pushing says that this leader has begun to keep the table of a member up to date.
type Pushing struct{ Membership }

// Advanced says that the leader has given a member its next status.
type Advanced struct {
	member.Member // before
	To            member.Status
}

// advance moves members on to their next status, all that are ready at a time.
func (l *Leader) advance(f *Facts, servers []voters.Server) {
	advancing := map[member.NodeID]bool{}
	for _, p := range l.proposed {
		if p.kind == transition {
			advancing[p.next.ID] = true
		}
	}
	for _, m := range f.Table.Members() {
		if to := l.nextStatus(f, servers, m); to != 0 && !advancing[m.ID] {
			l.commit(table.SetStatus{ID: m.ID, Status: to}, proposal{kind: transition, next: &Advanced{m, to}})
		}
	}
}

// nextStatus returns the status that a member is ready for, or 0.
func (l *Leader) nextStatus(f *Facts, servers []voters.Server, m member.Member) member.Status {
	switch m.Status {
	case member.Joining:
		// After a recovery JoinedAt counts from Base.
		if last, ok := l.last[m.ID]; ok && f.Table.Base+last.Applied >= m.JoinedAt {
			return member.Up
		}
	case member.Down, member.Exiting:
		// An exiting member waits for the news of its removal, so this leader must be
		// pushing to it before it is removed.
		server := slices.ContainsFunc(servers, func(s voters.Server) bool { return s.ID == m.ID })
		if m.ID != l.Self && !server && (l.pushed[Membership{m.ID, m.JoinedAt}] || m.Status == member.Down) {
			return member.Removed
		}
	case member.Up, member.Leaving, member.Removed:
	}
	return 0
}

// advanced ends a change of status.
func (l *Leader) advanced(a Advanced) {
	if a.To == member.Removed {
		l.book.Forget(a.ID)
		delete(l.last, a.ID)
		delete(l.dead, a.ID)
		delete(l.pushed, Membership{a.ID, a.JoinedAt})
	}
	l.do(a)
}

// announce calls the members that have not renewed with the leader of a recovered
// generation, so that they look for it.
func (l *Leader) announce(f *Facts) {
	if _, recovered := l.Generation.First.(table.Recover); !recovered || f.Now.Sub(l.began) >= l.LostAfter {
		return
	}
	called := map[member.NodeID]bool{l.Self: true}
	for _, id := range l.calling {
		called[id] = true
	}
	for _, m := range f.Table.Members() {
		if _, heard := l.last[m.ID]; !heard && !called[m.ID] && m.Status != member.Down {
			ref := l.ref()
			l.calling[ref] = m.ID
			l.do(AskRoll{Ref: ref, To: m.Node})
		}
	}
}
