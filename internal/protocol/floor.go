package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
)

// A new leader needs the session floor: the latest time at which an earlier leader may have confirmed a
// session. To find it, the leader asks each voter when it last heard from an earlier leader. Every confirmation
// required a majority to hear from the leader of that time, and any two majorities share a voter. So once a
// majority has replied, no session was confirmed after the latest time in the replies. If no majority replies,
// the floor is the current time. That is always safe, because this leader's own commit supersedes every earlier
// term. The leader must ask the voters that elected it, because after two changes of voters a majority need not
// overlap with a majority of the earlier leader.

// floor is the search for the session floor.
type floor struct {
	session.Floor
	missing int // the number of outstanding replies
}

// AskFloor asks a voter, which may be this node, when it last heard from a leader of an earlier term, or
// confirmed a session as such a leader. Its result is FloorHeard.
type AskFloor struct {
	Ref Ref
	To  member.Node
}

// FloorHeard is the result of AskFloor. Lost means that the voter did not reply for this term.
type FloorHeard struct {
	Ref   Ref
	Lost  bool
	Heard bool          // false if the voter has never heard from an earlier leader
	Age   time.Duration // the time since it last did, by the voter's clock
}

// findFloor asks all voters when they last heard a leader of an earlier term.
func (l *Leader) findFloor(f *Facts) {
	all := Voting(f.Raft.Servers())
	l.floor = &floor{*session.NewFloor(len(all)), len(all)}
	for _, v := range all {
		l.emit(AskFloor{l.nextRef(), v})
	}
	if len(all) == 0 { // the configuration is unknown
		l.setFloor(f.Now)
	}
}

// onFloorHeard counts a voter's reply to findFloor.
func (l *Leader) onFloorHeard(f *Facts, e FloorHeard) {
	if l.floor.missing == 0 {
		return // the floor is known
	}
	l.floor.missing--
	switch {
	case e.Lost:
	case e.Heard:
		l.floor.Heard(f.Now, e.Age)
	default:
		l.floor.Never()
	}

	if at, ok := l.floor.Known(); ok {
		l.setFloor(at)
	} else if l.floor.missing == 0 {
		l.setFloor(f.Now)
	}
}

func (l *Leader) setFloor(at time.Time) {
	if g := l.Generation; at.Before(g.Floor) {
		at = g.Floor
	}
	l.floor.missing = 0
	l.book.SetFloor(at)
	l.checkedAt = time.Time{} // check immediately, because expiries may have been waiting for the floor
}
