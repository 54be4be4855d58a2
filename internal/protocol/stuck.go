package protocol

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// stuckEvery is how often the leader looks for stuck moves.
const stuckEvery = 500 * time.Millisecond

// endStuckMoves revokes the session of an owner that has not released a shard within
// longestMoveTimeout. Such an owner is faulty, because its own timeouts are shorter. Its
// shards are reassigned only after its session has expired by any clock, so no shard
// has two owners; afterwards it may get a session again. When many owners seem stuck,
// at most half of the members are revoked at a time, because then it is more likely
// that this leader does not receive their releases.
func (l *Leader) endStuckMoves(f *Facts) {
	ending := l.book.Revoked(session.StuckMove)
	if len(ending) == 0 && f.Now.Sub(l.stuckChecked) < stuckEvery {
		return
	}
	l.stuckChecked = f.Now
	overdue := l.overdueReleases(f)
	if len(ending) == 0 && len(overdue) == 0 {
		return
	}

	// Settle earlier revocations first. If an owner has released its shards in the meantime, this revocation is lifted,
	// and no longer counts toward the limit below.
	for _, id := range ending {
		if overdue[id] == 0 {
			l.book.Restore(id, session.StuckMove, f.Now)
		}
		// If the session was also revoked for another reason, the member is downed instead.
		m, ok := f.Table.Member(id)
		if ok && l.book.Causes(id) == session.StuckMove && l.book.Ended(id, f.Now) && l.endSession(id, table.Expire{ID: id}) {
			l.reportDecision(Revoked, fmt.Sprintf("the moves of %d shards are stuck", overdue[id]), session.Verdict{Member: m})
		}
	}

	ending = l.book.Revoked(session.StuckMove)
	for _, id := range slices.Sorted(maps.Keys(overdue)) {
		if slices.Contains(ending, id) || 2*(len(ending)+1) > max(len(f.Table.Members()), 2) {
			continue
		}
		if id == l.Self { // another leader can revoke this node's session
			if l.change == nil {
				l.transfer(f, "its own shard moves are stuck")
			}
			continue
		}

		m, _ := f.Table.Member(id)
		ending = append(ending, id)
		l.book.Revoke(id, session.StuckMove)
		l.reportDecision(MoveStuck, fmt.Sprintf("%d shards were not released within %v", overdue[id], l.longestMoveTimeout()), session.Verdict{Member: m})
	}
}

// overdueReleases counts the shards that each owner should have released by now.
func (l *Leader) overdueReleases(f *Facts) map[member.NodeID]int {
	timeout := l.longestMoveTimeout()
	var byOwner map[member.NodeID]int
	for _, name := range f.Table.Shards.Types() {
		if f.Table.Shards.Count(name, placement.Moving) == 0 {
			continue
		}
		for _, row := range f.Table.Shards.Shards(name) {
			if row.State != placement.Moving {
				continue
			}
			// The owner's timeout is unknown until it renews with this leader. If it never does, its session expires.
			if _, known := l.lastRenewal[row.Owner]; !known {
				continue
			}

			// Do not count the time before this process last resumed, because the owners may have been paused
			// too.
			at := f.Applied(row.Since)
			m, ok := f.Table.Member(row.Owner)
			if ok && m.Status != member.Down && !at.IsZero() && min(f.Now.Sub(at), f.Now.Sub(f.Woke)) > timeout {
				if byOwner == nil {
					byOwner = map[member.NodeID]int{}
				}
				byOwner[row.Owner]++
			}
		}
	}
	return byOwner
}

// longestMoveTimeout returns the largest move timeout of any member.
func (l *Leader) longestMoveTimeout() time.Duration {
	longest := l.MoveTimeout
	for _, r := range l.lastRenewal {
		longest = max(longest, r.MoveTimeout)
	}
	return longest
}
