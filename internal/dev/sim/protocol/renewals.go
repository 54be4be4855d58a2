package protocol

import (
	"time"

	machine "github.com/holdfast-go/holdfast/internal/protocol"
)

// askFloor asks a voter when it last heard a leader of an earlier term.
func (l *leadership) askFloor(e machine.AskFloor) {
	p, term := l.p, l.term
	answer := func(at, now time.Time) {
		l.step(machine.FloorHeard{Ref: e.Ref, Heard: !at.IsZero(), Age: now.Sub(at)})
		p.w.traceEvent("floor", string(p.self.ID), p.gen, term)
	}
	switch {
	case p.w.bug.NoFloor:
		answer(time.Time{}, p.clock())
		return
	case e.To.ID == p.self.ID:
		answer(l.r.heardBefore(term), p.clock())
		return
	}

	type heard struct{ at, now time.Time }
	p.ask(e.To, p.gen, kindFloor, time.Second, func(q *proc, reply func(any)) {
		if q.raft != nil && !q.raft.stopped && q.raft.term >= term {
			reply(heard{q.raft.heardBefore(term), q.clock()})
		}
	}, func(a any, err error) {
		if h, ok := a.(heard); err == nil && ok {
			answer(h.at, h.now)
			return
		}
		l.step(machine.FloorHeard{Ref: e.Ref, Lost: true})
	})
}
