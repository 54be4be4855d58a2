package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/sbr"
)

// Script is a history in which one thing happens, with the default settings, and
// which says how soon everything must be served again.
type Script struct {
	Name string
	// Today is what the present release does instead; the script must fail with it.
	Today Bugs
	// nodes that are there at first, with the default settings; nil: all is drawn.
	nodes func(w *world) int
	quiet bool // without clients
	play  func(w *world)
}

// Scripts are the histories that the present release does not come through.
func Scripts() []Script {
	some := func(from, to int) func(w *world) int {
		return func(w *world) int { return from + w.plan.IntN(to-from+1) }
	}
	return []Script{
		{"all hosts vanish, and any number of nodes comes back", Bugs{NoLease: true}, some(1, 6), false, (*world).vanish},
		{"all stop in order or not, and fewer come back", Bugs{AlwaysFirst: true}, some(3, 5), false, (*world).restartWithFewer},
		{"all are frozen together", Bugs{FrozenCounts: true}, some(2, 6), false, (*world).freezeAll},
		{"the leader is far away while the cluster grows", Bugs{LateIsLost: true}, some(5, 5), false, (*world).farLeader},
		{"the last to leave waits for the frozen", Bugs{LeavingDowns: true}, some(3, 3), false, (*world).frozenHeirs},
		{"the last to leave is superseded", Bugs{}, func(w *world) int { w.lease = 5 * time.Second; return 1 }, false, (*world).closeLate},
		{LeavesBesideSilent, Bugs{NoVoteWait: true}, some(3, 3), false, func(w *world) {
			w.at(2*time.Second, w.leaveBesideSilent) // when all three vote
		}},
		{LeaveWithoutStore, Bugs{NoVoteWait: true}, some(2, 7), false, func(w *world) { w.at(2*time.Second, w.leaveWithoutStore) }},
		{Halved, Bugs{}, some(3, 3), false, (*world).halve},
		{ComesAndGoes, Bugs{}, some(2, 2), false, (*world).comeAndGo},
		{GrowsUnseen, Bugs{}, some(2, 2), false, (*world).growUnseen},
		{Restored, Bugs{}, some(3, 3), false, (*world).restore},
		{Yields, Bugs{}, func(w *world) int {
			w.strategy = sbr.KeepOldest{Strict: true}
			return 3 + w.plan.IntN(3)
		}, false, (*world).yield},
		{Replaced, Bugs{}, some(5, 5), false, (*world).replaceLeader},
		{Outwaited, Bugs{}, func(w *world) int { w.lease = 8 * time.Second; return 3 + w.plan.IntN(3) }, false, (*world).outwait},
		{RefusedMember, Bugs{RefusalProves: true}, some(3, 6), false, withSettledVoters((*world).refuseMember)},
		{RefusedPod, Bugs{RefusalProves: true}, func(w *world) int {
			w.refusals = distrusted
			return 3 + w.plan.IntN(4)
		}, false, withSettledVoters((*world).refuseMember)},
		{RefusedUnnoticed, Bugs{NoPledge: true}, some(3, 6), false, withSettledVoters((*world).refuseUnnoticed)},
		{RefusedInTurn, Bugs{RefusalProves: true}, some(3, 5), false, withSettledVoters((*world).refuseInTurn)},
		{RefusedPaths, Bugs{}, some(2, 6), false, (*world).refusePaths},
		{RefusedLeaver, Bugs{}, some(4, 6), false, withSettledVoters((*world).refuseLeaver)},
		{RefusedJoiner, Bugs{RefusalProves: true}, some(1, 5), false, (*world).refuseJoiner},
		{Starved, Bugs{}, nil, true, (*world).starveOften},
	}
}

// Starved is the script in which newcomers, who reach only the store, wait for the
// leases of those who reach all but the store.
const Starved = "the lease runs out while the cluster lives"

// configureScript selects the named script, and replaces the random settings that it depends on.
func (w *world) configureScript(name string) {
	for _, s := range Scripts() {
		if s.Name != name {
			continue
		}
		w.script = &s
		if s.nodes == nil {
			w.lease = w.draw(2500*ms, 6*time.Second)
			if w.plan.IntN(2) == 0 {
				// Newcomers show the most that look often and count fast, and leaders that
				// confirm a session until the last moment.
				w.look, w.clocks, w.timing.Renew = 50*ms, -1, 50*ms
			}
			return
		}

		w.timing.TTL, w.timing.Renew, w.timing.StableAfter = 3*time.Second, 500*ms, 5*time.Second
		w.timing.heartbeat, w.timing.lease, w.timing.hint = time.Second, 900*ms, 200*ms
		w.timeouts.Lost, w.timeouts.Hopeless, w.timeouts.Behind = 13*time.Second, 2*time.Second, 8*time.Second
		w.strategy, w.minority, w.lease, w.upgrading, w.retiming = nil, goesOn, time.Minute, false, false
		w.slots = nil
		n := s.nodes(w)
		for i := range n {
			w.slots = append(w.slots, &slot{w: w, i: i, h: w.hosts[i], version: "1.0.0"})
		}
		w.bootSettings = bootstrap.Settings{RequiredContactPoints: n}
		return
	}
	panic("no script " + name)
}

// starveOften lets the lease run out a few times.
func (w *world) starveOften() {
	w.clocks = -w.clocks
	at := time.Duration(0)
	if w.upgrading || w.retiming {
		w.firstPromise()
		w.update()
		at = 15 * time.Second
	}

	for range 3 {
		w.at(at, func() {
			if p := w.victim(); p != nil {
				w.starveLease(p)
			}
		})
		at += w.draw(w.lease, 3*w.lease)
	}

	w.at(at+2*w.lease, func() {
		w.heal()
		w.awaitRecovery(liveWithin)
	})
}

// awaitRecovery waits until service is fully restored and then finishes the history.
func (w *world) awaitRecovery(within time.Duration) {
	began := w.now
	w.awaitLive(within, "live again", func() {
		w.stats.SlowestHeal = w.now - began
		w.checkSameTables()
		w.healed = true
		if w.script.quiet {
			w.end()
			return
		}
		w.lastCalls()
	})
}

// vanish takes all hosts away for good: nothing ever refuses a connection for them.
func (w *world) vanish() {
	w.note("all hosts vanish")
	for _, p := range slices.Clone(w.procs) {
		p.h.lost = true
		p.slot.wanted = false
		p.die(false, "its host vanished")
	}

	away := w.draw(time.Second, 200*time.Second)
	n := 1 + w.plan.IntN(len(w.slots))
	w.at(away, func() {
		w.note("%d of %d come back", n, len(w.slots))
		for i, sl := range w.slots {
			if i < n {
				sl.want(w.draw(0, 2*time.Second), true)
			}
		}
		// The lease by the slowest clock, the sessions, and five seconds for the rest.
		w.awaitRecovery(w.lease*1041/980 + w.timing.TTL*1041/980 + 5*time.Second)
	})
}

// restartWithFewer stops all processes, leaving their hosts to refuse connections, and then starts a smaller number of
// them.
func (w *world) restartWithFewer() {
	orderly := w.plan.IntN(2) == 0
	w.note("all stop (in order: %v)", orderly)
	for _, sl := range w.slots {
		sl.wanted = false
	}

	for _, p := range slices.Clone(w.procs) {
		if orderly {
			p.leave()
		} else {
			p.die(true, "killed")
		}
	}

	// One address stays in the answers of discovery, and nobody is there.
	w.hosts[maxHosts-1].listed = w.plan.IntN(2) == 0
	w.at(30*time.Second, func() {
		n := 1 + w.plan.IntN(len(w.slots)-1)
		w.note("%d of %d come back", n, len(w.slots))
		for _, sl := range w.slots[:n] {
			sl.want(w.draw(0, 2*time.Second), true)
		}
		w.awaitRecovery(15 * time.Second)
	})
}

// freezeAll pauses all processes together.
func (w *world) freezeAll() {
	starts, d := w.stats.Starts, w.draw(14*time.Second, 40*time.Second)
	for _, p := range w.procs {
		p.pause(d + w.draw(0, 100*ms))
	}
	w.at(d+200*ms, func() {
		w.at(20*time.Second, func() { w.mustLive(starts) })
		w.awaitRecovery(20 * time.Second)
	})
}

// mustLive checks that nobody has started since: whoever gives up is replaced.
func (w *world) mustLive(starts int) {
	if w.stats.Starts != starts {
		w.oracle.violate("I7", "%d processes have ended although nothing was wrong with them", w.stats.Starts-starts)
	}
}

// farLeader makes the leader's links slow, and lets the cluster grow.
func (w *world) farLeader() {
	l := w.leader()
	w.note("%s is 200 ms away from everybody", l.self.ID)
	w.net.slow[l.h.i] = 200 * ms
	w.grow(2)
	starts, without := w.stats.Starts, time.Duration(0)
	var look func()
	began := w.now
	look = func() {
		served := slices.ContainsFunc(w.procs, (*proc).hasSession)
		if !served {
			without += 100 * ms
		}
		if w.now-began < 40*time.Second {
			w.at(100*ms, look)
			return
		}
		w.note("nobody had a session for %v", without)
		if without > 3*time.Second {
			w.oracle.violate("I7", "nobody had a session for %v although all hear one another", without)
		}
		w.mustLive(starts + 2)
		w.net.slow[l.h.i] = 0
		w.awaitRecovery(20 * time.Second)
	}
	look()
}

// frozenHeirs replaces all nodes; those that stay are frozen while the others leave.
func (w *world) frozenHeirs() {
	old := slices.Clone(w.procs)
	w.grow(3)
	w.awaitLive(30*time.Second, "replacements are there", func() {
		starts := w.stats.Starts
		for _, p := range old {
			p.slot.wanted = false
			w.at(w.draw(0, 2*time.Second), p.leave)
		}

		w.at(w.draw(0, time.Second), func() {
			for _, p := range slices.Clone(w.procs) {
				if !slices.Contains(old, p) {
					p.pause(14 * time.Second)
				}
			}
		})
		w.at(50*time.Second, func() {
			w.mustLive(starts)
			w.awaitRecovery(20 * time.Second)
		})
	})
}

// closeLate has the last leader leave while it does not reach the store. When it does
// again, another node has formed the next generation.
func (w *world) closeLate() {
	p := w.procs[0]
	w.grow(1)
	p.slot.wanted = false
	w.isolate(p, 20*time.Second, 3, true)
	p.leave()
	w.at(25*time.Second, func() {
		if p.ended == "" {
			w.oracle.violate("I7", "%s still waits to close generation %d", p.self.ID, p.gen)
		}
		w.awaitRecovery(20 * time.Second)
	})
}
