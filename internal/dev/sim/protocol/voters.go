package protocol

import (
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// This file carries out what a leader wants of the claim, the voters and the leadership,
// as internal/protocol/voters.go does.

func (l *leadership) swapClaim(e machine.SwapClaim) {
	p, sent, first := l.p, l.p.clock(), l.free && e.Next.Lease > 0
	if first && p.w.bug.FreeTooLong {
		p.own.Lease.Touched(sent, time.Hour)
	}
	if first {
		p.w.onMoment("promises", p, "")
	}

	p.w.oracle.checkRowWrite(p, e.Next)
	if e.Next.Changing && p.w.bug.Unregistered {
		l.step(machine.Done{Ref: e.Ref, OK: true})
		return
	}

	l.writing = true
	p.swapRow(e.Old, e.Next, func(_ generation.Row, swapped bool, err error) {
		l.writing = false
		ok := err == nil && swapped
		if ok {
			l.free = e.Next.Lease == 0
			if first && p.w.bug.FreeTooLong {
				p.own.Lease = generation.Lease{}
			}
			if p.w.bug.TouchFromAnswer {
				p.own.Lease.Touched(p.clock(), e.Next.Lease)
			}
			p.w.traceEvent("touched", string(p.self.ID), p.gen, e.Old+1)
		}

		l.step(machine.Done{Ref: e.Ref, OK: ok})
		if l.isOver() {
			l.step(machine.TermOver{})
		}
	})
}

// change makes a change of raft's configuration.
func (l *leadership) change(e machine.Change) {
	p, n := l.p, e.Step.Node
	if e.Step.Kind != voters.Add {
		p.w.onMoment("registered", p, n.ID)
	}
	var next []voters.Server
	for _, s := range l.r.cfg {
		if s.ID != n.ID {
			next = append(next, s)
		}
	}

	if e.Step.Kind != voters.Remove {
		next = append(next, voters.Server{Node: n, Voter: e.Step.Kind == voters.Promote})
	}
	p.w.note("%s: servers %v become %v", p.self.ID, names(l.r.cfg), names(next))
	l.r.propose(nil, next, func(_ *entry, err error) {
		if err == nil && !l.isOver() {
			p.w.oracle.checkRegistered(l, next)
			p.w.onMoment("changed", p, n.ID)
		}
		l.step(machine.Done{Ref: e.Ref, OK: err == nil})
		l.decideSoon()
	})
}

func (l *leadership) transfer(e machine.Transfer) {
	l.p.w.note("%s hands its leadership over to %s: %s", l.p.self.ID, e.To.ID, e.Why)
	l.r.transferTo(e.To.ID, func(ok bool) { l.step(machine.Done{Ref: e.Ref, OK: ok}) })
}

// names lists servers; those that do not vote have a question mark.
func names(servers []voters.Server) []member.NodeID {
	out := make([]member.NodeID, 0, len(servers))
	for _, s := range servers {
		if !s.Voter {
			s.ID += "?"
		}
		out = append(out, s.ID)
	}
	return out
}
