package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
)

// LeavesBesideSilent is the script in which one of three nodes is cut off, and another one shuts down.
const LeavesBesideSilent = "a voter shuts down while another is silent"

// exitTimeout is how long a shutdown waits for the node's removal.
const exitTimeout = 3 * time.Second

// shutDown is like leave, but has the time limits of a node's shutdown. Once its vote is not needed, the process
// exits even if it has not been removed.
func (p *proc) shutDown() {
	p.leave()
	limit := p.clock().Add(p.w.timeouts.Lost)

	var poll func()
	poll = func() {
		p.checkVote(func(needed bool) {
			if needed && p.clock().Before(limit) && !p.w.bug.NoVoteWait {
				p.after(100*ms, poll)
				return
			}
			p.after(exitTimeout, func() { p.stop("has not been removed in time") })
		})
	}
	poll()
}

// checkVote probes the voters, and reports whether they need the vote of this process.
func (p *proc) checkVote(done func(needed bool)) {
	if p.ended != "" || p.gen == 0 || !p.raft.votesIn(p.self.ID) {
		done(false)
		return
	}

	voters, probed := slices.Clone(p.raft.voterNodes()), map[member.NodeID]machine.Evidence{}
	for _, v := range voters {
		p.probe(v, probeTimeout, func(e machine.Evidence) {
			probed[v.ID] = e
			if len(probed) == len(voters) {
				done(machine.VoteNeeded(p.rep.members(), probed))
			}
		})
	}
}

// shutDownInPartition starts a partition, and shuts down a process on either side of it.
func (w *world) shutDownInPartition(p *proc) {
	d := w.draw(4*time.Second, 20*time.Second)
	if w.plan.IntN(2) == 0 {
		w.split(d)
	} else {
		w.isolate(w.victim(), d, 3, false)
	}

	w.at(w.draw(0, 4*time.Second), func() {
		if !w.healed {
			p.exec(p.shutDown)
		}
	})
}

// leaveBesideSilent checks that the third node keeps its generation, and therefore its entities.
func (w *world) leaveBesideSilent() {
	const partition = 30 * time.Second
	order := w.plan.Perm(3)
	silent, leaving, healthy := w.procs[order[0]], w.procs[order[1]], w.procs[order[2]]
	before := healthy.gen

	w.isolate(silent, partition, 3, false)
	leaving.slot.wanted = false

	// A leader notices the silence only after two missed renewals.
	w.at(w.draw(1500*ms, 6*time.Second), func() { leaving.exec(leaving.shutDown) })

	w.at(partition, func() {
		if healthy.gen != before || !healthy.hasSession() {
			w.oracle.violate("I7", "%s has lost its quorum although it was on the side of the majority", healthy.self.ID)
		}
		w.awaitRecovery(20 * time.Second)
	})
}
