package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cluster/session"
)

// A new leader needs the session floor: the latest time at which an earlier leader may have
// confirmed a session. Such a confirmation needed a majority that heard that leader. Any
// majority that now says when it last heard an earlier leader shares a voter with it, so
// nothing was confirmed after the latest of these times. Without answers from a majority
// the floor is now, which is always safe, because this leader's own commit ended every
// earlier term. The voters asked are those that elected this leader: after two changes of
// voters, a majority need not overlap with the earlier leader's.

// floor is the search for the session floor.
type floor struct {
	session.Floor
	missing int // answers
}

// AskFloor asks a voter, which may be this node itself, when it last heard a leader of an
// earlier term, or confirmed a session as one. It is answered by FloorHeard.
type AskFloor struct {
	Ref Ref
	To  member.Node
}

// FloorHeard answers AskFloor. Lost means that there is no answer from this term.
type FloorHeard struct {
	Ref   Ref
	Lost  bool
	Heard bool          // false if the voter has never heard an earlier leader
	Age   time.Duration // since it did, on its clock
}

func (l *Leader) findFloor(f *Facts) {
	all := Voting(f.Raft.Servers())
	l.floor = &floor{*session.NewFloor(len(all)), len(all)}
	for _, v := range all {
		l.do(AskFloor{l.ref(), v})
	}
	if len(all) == 0 { // the configuration is unknown
		l.setFloor(f.Now)
	}
}

func (l *Leader) floorHeard(f *Facts, e FloorHeard) {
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
	l.checked = time.Time{} // sessions may have waited for it
}
