package protocol

import (
	"time"

	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// This file is the shell of machine.Pledges. Pledges matter only if a running node can be taken for crashed, so the
// other histories save their messages.

// needsPledge reports whether a call that has its turn now must wait for a pledge.
func (p *proc) needsPledge() bool {
	if p.w.refusals != misleading || p.w.bug.NoPledge || p.rep == nil || machine.PledgeCovers(p.pledgeEnd, p.clock()) {
		return false
	}
	f := p.facts()
	if p.lead == nil {
		return machine.NeedsPledge(p.self.ID, f.Members, false, nil)
	}
	return machine.NeedsPledge(p.self.ID, f.Members, true, f.Raft.Servers())
}

// awaitPledge asks all guarantors, and calls done once: with the first pledge, or when all requests have failed.
func (p *proc) awaitPledge(done func(ok bool)) {
	asked := p.clock()
	guarantors := p.pledges.Guarantors(asked, p.facts().Members, "")
	left := len(guarantors)
	if left == 0 {
		done(false)
		return
	}

	wanted := machine.ShortPledge
	if p.w.between(0, 4*ms) < ms { // as after a slow renewal
		wanted = machine.NextPledge(wanted, 0, p.w.between(0, 600*ms))
	}

	for _, to := range guarantors {
		p.ask(to, p.gen, kindPledge, p.w.timing.TTL, func(q *proc, reply func(any)) {
			reply(q.pledges.Give(q.clock(), p.self.ID, wanted, q.facts().Members, q.hasSession()))
		}, func(v any, _ error) {
			granted, _ := v.(time.Duration)
			given := granted > 0
			if end := asked.Add(granted); given && end.After(p.pledgeEnd) {
				p.pledgeEnd = end
			}

			left--
			if left == 0 || (given && left > 0) {
				left = -1
				done(given)
			}
		})
	}
}

// reportRefusal calls done when this node may act on a refused probe.
func (p *proc) reportRefusal(about *proc, done func()) {
	var wait time.Duration
	if p.w.refusals == misleading && about != nil {
		wait = p.pledges.Report(p.clock(), about.self.ID, p.gen, p.facts().Members)
		if short := p.clock().Add(machine.ShortPledge); p.pledgeEnd.After(short) {
			p.pledgeEnd = short
		}
	}
	if wait == 0 || p.w.bug.PledgeIgnored {
		done()
		return
	}
	p.after(wait, done)
}

// executeUnderPledge executes a command once a pledge has arrived. If another owner has started in the meantime, the
// command counts as executed at its turn, like one whose handler was slow.
func (a *activation) executeUnderPledge(c command) {
	isSuperseded := func() bool {
		return journal.Token{Generation: a.gen, Epoch: a.epoch}.Compare(a.p.w.oracle.perShard[a.shard].top) < 0
	}
	late := isSuperseded()

	a.p.awaitPledge(func(ok bool) {
		if !ok {
			c.onReply(answer{failed: true})
			return
		}
		c.pledged, c.inTime = true, !late && isSuperseded()
		a.execute(c)
	})
}

// mayRunDaemons reports whether the node would start a daemon now.
func (p *proc) mayRunDaemons() bool {
	return p.w.bug.NoDaemonWait || p.pledges.Overlap(p.clock(), p.gen, p.facts().Members) == 0
}
