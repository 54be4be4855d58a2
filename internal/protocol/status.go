package protocol

import (
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// Membership identifies one period in which a node is a member. A node can have several, because it may be
// removed while joining and then be accepted again.
type Membership struct {
	ID       member.NodeID
	JoinedAt uint64
}

// Pushing reports that this leader has started to push table updates to a member.
type Pushing struct{ Membership }

// Advanced reports that the leader has moved a member to its next status.
type Advanced struct {
	member.Member // before the change
	To            member.Status
}

// advanceStatuses proposes the next status for every member that is ready for it.
func (l *Leader) advanceStatuses(f *Facts, servers []voters.Server) {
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
		// After a recovery, JoinedAt includes the offset Base.
		if last, ok := l.lastRenewal[m.ID]; ok && f.Table.Base+last.Applied >= m.JoinedAt {
			return member.Up
		}
	case member.Down, member.Exiting:
		// An exiting member waits to be notified of its removal, so this leader must be pushing updates to it
		// before removing it.
		server := slices.ContainsFunc(servers, func(s voters.Server) bool { return s.ID == m.ID })
		if m.ID != l.Self && !server && (l.pushed[Membership{m.ID, m.JoinedAt}] || m.Status == member.Down) {
			return member.Removed
		}
	case member.Up, member.Leaving, member.Removed:
	}
	return 0
}

// onStatusCommitted completes a status change that has been committed.
func (l *Leader) onStatusCommitted(a Advanced) {
	if a.To == member.Removed {
		l.book.Forget(a.ID)
		delete(l.lastRenewal, a.ID)
		delete(l.dead, a.ID)
		delete(l.pushed, Membership{a.ID, a.JoinedAt})
	}
	l.emit(a)
}

// announceGeneration sends a roll call to the members that have not yet renewed with the leader of a recovered
// generation. That prompts them to look for the new generation.
func (l *Leader) announceGeneration(f *Facts) {
	if _, recovered := l.Generation.First.(table.Recover); !recovered || f.Now.Sub(l.began) >= l.LostAfter {
		return
	}
	called := map[member.NodeID]bool{l.Self: true}
	for _, id := range l.announcements {
		called[id] = true
	}
	for _, m := range f.Table.Members() {
		if _, heard := l.lastRenewal[m.ID]; !heard && !called[m.ID] && m.Status != member.Down {
			ref := l.nextRef()
			l.announcements[ref] = m.ID
			l.emit(AskRoll{Ref: ref, To: m.Node})
		}
	}
}
