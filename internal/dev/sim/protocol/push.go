package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
)

// pushTo keeps one member's table up to date.
type pushTo struct {
	node               member.Node
	of                 machine.Membership
	applied            uint64
	begun, asked, busy bool
}

// pushAll sends every member what its table lacks; idle says to tell those, too,
// that lack nothing.
func (l *leadership) pushAll(idle bool) {
	if l.isOver() {
		return
	}
	if all := l.p.rep.members(); len(all) != len(l.followed) || (len(all) > 0 && &all[0] != &l.followed[0]) {
		l.followed, l.followers = all, nil
		for _, m := range machine.Followers(all, l.p.self.ID) {
			of := machine.Membership{ID: m.ID, JoinedAt: m.JoinedAt}
			if l.pushes[of] == nil {
				l.pushes[of] = &pushTo{node: m.Node, of: of}
			}
			l.followers = append(l.followers, l.pushes[of])
		}
	}

	for _, q := range l.followers {
		if !q.begun {
			q.begun, q.applied = true, l.p.rep.t.Index
			l.step(machine.Pushing{Membership: q.of})
		}
		if idle || !q.asked || q.applied < l.p.rep.t.Index {
			l.push(q)
		}
	}
}

func (l *leadership) push(q *pushTo) {
	if q.busy || l.isOver() {
		return
	}
	q.busy = true
	m := l.p.rep.since(q.applied)
	m.leader, m.term = l.p.self, l.term
	l.p.ask(q.node, l.p.gen, kindPush, 2*time.Second, func(x *proc, reply func(any)) {
		if x.ended != "" || x.promised {
			return
		}
		x.heardOfLeader(m.leader, m.term)
		reply(x.rep.applyPush(m))
	}, func(a any, err error) {
		q.busy = false
		if err != nil {
			l.p.suspectAfterError(q.node, err)
			return
		}
		if at, ok := a.(uint64); ok {
			q.applied, q.asked = at, true
			if at < l.p.rep.t.Index {
				l.push(q)
			}
		}
	})
}
