package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/sbr"
)

// scenario draws the faults of the history and lets them happen; then everything
// heals and must be live again.
func (w *world) scenario() {
	n := LeastFaults + w.plan.IntN(8)
	span := 40 * time.Second
	if w.lacks != "" || w.blind {
		w.retype()
	}

	for i := range n {
		slice := span / time.Duration(n)
		at := time.Duration(i)*slice + w.draw(0, slice)
		w.at(at, func() {
			if !w.healed {
				w.stats.Faults++
				w.injectFault()
			}
		})
	}

	w.at(span+w.draw(2*time.Second, 8*time.Second), func() {
		w.heal()
		began := w.now
		w.awaitLive(liveWithin, "live again", func() {
			w.stats.SlowestHeal = w.now - began
			w.checkSameTables()
			w.lastCalls()
		})
	})
}

// draw draws a duration of the scenario.
func (w *world) draw(a, b time.Duration) time.Duration {
	return a + time.Duration(w.plan.Int64N(int64(b-a)+1))
}

// heal ends all faults.
func (w *world) heal() {
	w.note("everything heals")
	w.healed, w.healedAt = true, w.now
	w.net = network{base: w.net.base}
	w.store.away, w.store.slow, w.store.doubt, w.store.twice, w.store.back = false, 0, 0, 0, [maxHosts]time.Duration{}
	w.snipers = nil
	for _, h := range w.hosts {
		h.gone = false
	}
}

// lastCalls calls every shard through every process: all must be served.
func (w *world) lastCalls() {
	for i, p := range w.procs {
		for s := range w.shards {
			if !p.hasTypeOf(s) || !w.wantsBackEnd() {
				continue
			}
			w.last++
			c := &call{id: commandID{nClients + 1 + i, s + 1}, shard: s}
			w.call(c, p, func() {
				if !c.ok {
					w.oracle.violate("I7", "shard %d is not served through %s although everything is well", s, p.self.ID)
				}
				w.last--
				if w.last == 0 {
					w.live = true
					w.endQuietly()
				}
			})
		}
	}

	if !w.wantsBackEnd() {
		w.live = true
		w.endQuietly()
	}
}

// endQuietly ends the history once all calls have ended. A script may have more to look at.
func (w *world) endQuietly() {
	if w.script != nil {
		w.at(max(time.Minute-w.now, callFor), w.end)
		return
	}
	if slices.ContainsFunc(w.oracle.calls, func(c *call) bool { return !c.ended }) && w.now-w.oracle.calls[len(w.oracle.calls)-1].began < callFor {
		w.at(100*ms, w.endQuietly)
		return
	}
	w.end()
}

// victim picks a process: a leader more often than not, nil for none.
func (w *world) victim() *proc {
	if l := w.leader(); l != nil && w.plan.IntN(3) == 0 {
		return l
	}
	if len(w.procs) == 0 {
		return nil
	}
	return w.procs[w.plan.IntN(len(w.procs))]
}

// cutFor cuts paths for a while.
func (w *world) cutFor(d time.Duration, paths [][2]int) {
	for _, c := range paths {
		w.net.cut(c[0], c[1], 1)
	}
	w.at(d, func() {
		if w.healed {
			return
		}
		for _, c := range paths {
			w.net.cut(c[0], c[1], -1)
		}
		w.addToDigest("uncut", uint64(len(paths)), 0)
	})
}

// isolate cuts a process off the others: ways 1 its sending, 2 its hearing, 3
// both.
func (w *world) isolate(p *proc, d time.Duration, ways int, withStore bool) {
	w.note("%s is cut off for %v (1 sending, 2 hearing, 3 both: %d; from the store, too: %v)", p.self.ID, d, ways, withStore)
	var paths [][2]int
	for i := range maxHosts + 1 {
		if i == p.h.i || (i == theStore && !withStore) {
			continue
		}
		if ways&1 != 0 {
			paths = append(paths, [2]int{p.h.i, i})
		}
		if ways&2 != 0 {
			paths = append(paths, [2]int{i, p.h.i})
		}
	}
	w.cutFor(d, paths)
}

// split cuts the hosts into two sides; the store may be on either or both.
func (w *world) split(d time.Duration) {
	var side [maxHosts + 1]bool
	names := [2][]member.NodeID{}
	for _, p := range w.procs {
		side[p.h.i] = w.plan.IntN(2) == 0
		k := 0
		if side[p.h.i] {
			k = 1
		}
		names[k] = append(names[k], p.self.ID)
	}

	store := w.plan.IntN(4) // 0, 1: on both
	w.note("%v and %v are cut off from each other for %v; the store is with %v", names[0], names[1], d, map[int]any{0: "both", 1: "both", 2: names[0], 3: names[1]}[store])
	var paths [][2]int
	for i := range maxHosts {
		for j := range maxHosts {
			if side[i] != side[j] {
				paths = append(paths, [2]int{i, j})
			}
		}
		if store >= 2 && side[i] != (store == 3) {
			paths = append(paths, [2]int{i, theStore}, [2]int{theStore, i})
		}
	}
	w.cutFor(d, paths)
}

// crash kills a process; its slot starts another one, here or elsewhere.
func (w *world) crash(p *proc, reset bool) {
	p.slot.after, p.slot.move = w.draw(50*ms, 6*time.Second), w.plan.IntN(3) == 0
	if w.plan.IntN(3) == 0 {
		p.slot.after = w.draw(10*ms, 300*ms)
	}
	p.die(reset, "killed")
}

func (w *world) duration() time.Duration {
	switch w.plan.IntN(4) {
	case 0:
		return w.draw(50*ms, time.Second)
	case 1:
		return w.draw(6*time.Second, 16*time.Second)
	}
	return w.draw(time.Second, 6*time.Second)
}

// injectFault injects one random fault or admin operation.
func (w *world) injectFault() {
	p := w.victim()
	if p == nil {
		return
	}
	if s, ok := w.strategy.(sbr.KeepOldest); ok && s.Strict && w.plan.IntN(6) == 0 {
		w.isolateOldest()
		return
	}
	if w.refusals != reliable && w.plan.IntN(4) == 0 {
		w.refuseFalsely(p)
		return
	}

	// The number of values in a case is its weight. Changing them changes the histories of existing seeds.
	switch w.plan.IntN(39) {
	case 37, 38:
		w.shutDownInPartition(p)
	case 33:
		w.breakPair()
	case 34, 35:
		w.blockReleases(p)
	case 36:
		w.orderDown(p)
	case 28, 29, 30:
		w.starveLease(p)
	case 31:
		w.note("all are frozen")
		d := w.draw(time.Second, 18*time.Second)
		for _, q := range w.procs {
			q.pause(d + w.draw(0, 300*ms))
		}
	case 32:
		w.note("all machines vanish")
		for _, q := range slices.Clone(w.procs) {
			w.crash(q, false)
			q.slot.move = true
		}
	case 0, 1:
		w.crash(p, true)
	case 2:
		w.crash(p, false)
	case 3, 4:
		p.pause(w.draw(20*ms, 7*time.Second))
	case 5, 6, 7:
		w.split(w.duration())
	case 8, 9:
		w.isolate(p, w.duration(), 1+w.plan.IntN(3), w.plan.IntN(3) == 0)
	case 10:
		w.oneWay()
	case 11:
		w.slowDown(p)
	case 12:
		w.loseSome()
	case 13, 14:
		w.hurtStore(p)
	case 15:
		w.massCrash()
	case 16:
		w.update()
	case 17:
		w.scale()
	case 18:
		w.replace(p)
	case 19:
		w.flap(p)
	case 20, 21, 22, 23:
		w.armSniper()
	case 24:
		w.killVoters()
	case 27:
		w.note("all leave at about the same time")
		for _, q := range slices.Clone(w.procs) {
			w.at(w.draw(0, 500*ms), func() {
				if !w.healed {
					w.replace(q)
				}
			})
		}
	case 25, 26:
		w.delayUpdates(p)
		w.isolate(p, w.duration(), 3, false)
	}
}

// starveLease kills p and sometimes a second process. Their replacements can reach the store but no other node. All
// other hosts lose the store for longer than the lease.
func (w *world) starveLease(p *proc) {
	cut := w.draw(0, 2*w.lease)
	d := cut + w.lease + w.draw(0, w.lease/2+4*time.Second)
	// A second replacement may wait as well, and immediately see the first one's claim.
	var rival *proc
	if q := w.victim(); q != p && w.plan.IntN(3) == 0 {
		rival, d = q, d+w.lease+3*time.Second
	}

	w.note("only the successor of %s reaches the store, and nothing else, for %v", p.self.ID, d)
	if n := w.plan.IntN(3); n == 0 || (n == 1 && rival != nil) {
		w.note("the store's answers are lost now and then")
		w.store.doubt = 0.2 + w.plan.Float64()/2
		w.at(d, func() { w.store.doubt = 0 })
	}

	switch w.plan.IntN(4) {
	case 0:
		slow := w.draw(200*ms, 1800*ms)
		w.note("the store is slower by up to %v each way", slow)
		w.store.slow = slow
		w.at(cut+w.draw(0, w.lease), func() { w.store.slow = 0 })
	case 1:
		late := w.draw(500*ms, 1900*ms)
		w.note("the store's answers to all others are late by %v", late)
		for j := range maxHosts {
			if j != p.h.i {
				w.store.back[j] = late
			}
		}
		w.at(d, func() { w.store.back = [maxHosts]time.Duration{} })
	}

	if w.plan.IntN(2) == 0 {
		w.when("formed", func(q *proc, _ member.NodeID) {
			w.note("%s has formed a generation and does not reach the store any more", q.self.ID)
			w.cutFor(d, [][2]int{{q.h.i, theStore}, {theStore, q.h.i}})
			if rival == nil {
				w.replaceInIsolation(w.victim(), d)
			}
		})
	}

	i, k := p.h.i, p.h.i
	if rival != nil {
		k = rival.h.i
		w.replaceInIsolation(rival, d)
	}
	w.replaceInIsolation(p, d)
	for j := range maxHosts {
		if j != i && j != k {
			w.at(cut+w.draw(0, 100*ms), func() {
				if !w.healed {
					w.cutFor(d, [][2]int{{j, theStore}, {theStore, j}})
				}
			})
		}
	}
}

// firstPromise strikes when a leader promises a lease for the first time: the store
// does what it is asked and can tell nobody but one newcomer.
func (w *world) firstPromise() {
	w.snipers = append(w.snipers, &sniper{at: "promises", skip: w.plan.IntN(2), hit: func(q *proc, _ member.NodeID) {
		var lone *proc
		for _, r := range w.procs {
			if r != q && (lone == nil || w.plan.IntN(2) == 0) {
				lone = r
			}
		}

		if lone == nil {
			return
		}
		d := w.lease*3/2 + w.draw(2*time.Second, 5*time.Second)
		w.note("%s promises a lease for the first time, and will not hear the answer; %s is replaced by one alone", q.self.ID, lone.self.ID)
		var to, from [][2]int
		for j := range maxHosts {
			if j != lone.h.i {
				to, from = append(to, [2]int{j, theStore}), append(from, [2]int{theStore, j})
			}
		}

		w.cutFor(d, from)
		w.at(3*ms, func() {
			if !w.healed {
				w.cutFor(d, to)
				w.replaceInIsolation(lone, d)
			}
		})
	}})
}

// replaceInIsolation kills a process and isolates its replacement from all other hosts for d.
func (w *world) replaceInIsolation(p *proc, d time.Duration) {
	if p == nil || p.isDead {
		return
	}
	i := p.h.i
	w.crash(p, w.plan.IntN(2) == 0)
	p.slot.after, p.slot.move = w.draw(5*ms, 400*ms), false
	var paths [][2]int
	for j := range maxHosts {
		if j != i {
			paths = append(paths, [2]int{i, j}, [2]int{j, i})
		}
	}
	w.cutFor(d, paths)
}

func (w *world) oneWay() {
	var paths [][2]int
	for range 1 + w.plan.IntN(5) {
		a, b := w.victim(), w.victim()
		if a != nil && b != nil && a != b {
			paths = append(paths, [2]int{a.h.i, b.h.i})
			if w.plan.IntN(2) == 0 {
				paths = append(paths, [2]int{b.h.i, a.h.i})
			}
		}
	}
	d := w.duration()
	w.note("paths are cut for %v: %v", d, paths)
	w.cutFor(d, paths)
}

// breakPair cuts two members off each other for so long that one has to go.
func (w *world) breakPair() {
	l := w.leader()
	var others []*proc
	for _, p := range w.procs {
		if p != l {
			others = append(others, p)
		}
	}

	if l == nil || len(others) < 2 {
		return
	}
	w.plan.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	a, b, d := others[0], others[1], w.draw(6*time.Second, 25*time.Second)
	w.note("%s and %s do not reach each other for %v", a.self.ID, b.self.ID, d)
	paths := [][2]int{{a.h.i, b.h.i}}
	if w.plan.IntN(3) != 0 {
		paths = append(paths, [2]int{b.h.i, a.h.i})
	}
	w.cutFor(d, paths)
}

// blockReleases keeps a process from releasing shards, and has some move away from it.
func (w *world) blockReleases(p *proc) {
	d := w.draw(2*time.Second, 3*moveTimeout)
	w.note("%s releases no shard for %v", p.self.ID, d)
	p.sticks = w.now + d
	w.grow(1)
}

// orderDown has an operator order a member down that may be well.
func (w *world) orderDown(p *proc) {
	l := w.leader()
	if l == nil || l == p || l.lead == nil {
		return
	}
	if m, ok := l.rep.t.Member(p.self.ID); ok && m.Status != member.Down {
		w.note("an operator orders %s down: %q", p.self.ID, l.lead.m.OrderDown(l.lead.facts(), m))
	}
}

func (w *world) slowDown(p *proc) {
	by, d := w.draw(20*ms, 400*ms), w.duration()
	w.note("%s is slower by %v for %v", p.self.ID, by, d)
	i := p.h.i
	w.net.slow[i] += by
	w.at(d, func() {
		if !w.healed {
			w.net.slow[i] -= by
		}
	})
}

// delayUpdates delays what a node is to learn, and nothing else.
func (w *world) delayUpdates(p *proc) {
	by, d := w.draw(200*ms, 3*time.Second), w.draw(4*time.Second, 16*time.Second)
	w.note("entries on their way to %s are late by up to %v for %v", p.self.ID, by, d)
	i := p.h.i
	w.net.late[i] = by
	w.at(d, func() { w.net.late[i] = 0 })
}

func (w *world) loseSome() {
	loss, twice, d := w.plan.Float64()*0.3, w.plan.Float64()*0.3, w.duration()
	w.note("%.0f %% of messages are lost and %.0f %% arrive twice for %v", loss*100, twice*100, d)
	w.net.loss, w.net.twice = loss, twice
	w.at(d, func() {
		if !w.healed {
			w.net.loss, w.net.twice = 0, 0
		}
	})
}

func (w *world) hurtStore(p *proc) {
	d := w.duration()
	switch w.plan.IntN(5) {
	case 4:
		w.note("the store gets requests twice for %v", d)
		w.store.twice = 0.1 + w.plan.Float64()/2
		w.at(d, func() { w.store.twice = 0 })
	case 0:
		w.note("the store is away for %v", d)
		w.store.away = true
		w.at(d, func() { w.store.away = false })
	case 1:
		slow := w.draw(50*ms, 4*time.Second)
		w.note("the store is slower by up to %v for %v", slow, d)
		w.store.slow = slow
		w.at(d, func() { w.store.slow = 0 })
	case 2:
		w.note("the store's answers are lost now and then for %v", d)
		w.store.doubt = 0.1 + w.plan.Float64()/2
		w.at(d, func() { w.store.doubt = 0 })
	case 3:
		w.note("%s does not reach the store for %v", p.self.ID, d)
		w.cutFor(d, [][2]int{{p.h.i, theStore}, {theStore, p.h.i}})
	}
}

// massCrash kills many at about the same time, often all.
func (w *world) massCrash() {
	w.note("many are killed")
	quick, reset := w.plan.IntN(2) == 0, w.plan.IntN(3) != 0
	for _, p := range slices.Clone(w.procs) {
		if w.plan.IntN(4) == 0 {
			continue
		}
		w.at(w.draw(0, 20*ms), func() {
			if p.isDead || w.healed {
				return
			}
			w.crash(p, reset)
			if quick {
				p.slot.after, p.slot.move = w.draw(5*ms, 400*ms), false
			}
		})
	}
}

// killVoters kills all voters, or all but one, and often leaves the others alone
// with nobody to ask.
func (w *world) killVoters() {
	l := w.leader()
	if l == nil {
		return
	}
	alone, spare := w.plan.IntN(3) != 0, w.plan.IntN(3) == 0
	w.note("the voters %v are killed (the others are cut off: %v)", generation.IDs(l.raft.voterNodes()), alone)
	var heads, rest []int
	for _, p := range slices.Clone(w.procs) {
		votes := l.raft.votesIn(p.self.ID)
		if votes && spare && p != l {
			spare, votes = false, false
		}
		if !votes {
			rest = append(rest, p.h.i)
			continue
		}
		heads = append(heads, p.h.i)
		w.crash(p, true)
		p.slot.after, p.slot.move = w.draw(5*ms, 400*ms), false
	}

	if !alone {
		return
	}
	var paths [][2]int
	for _, a := range heads {
		for _, b := range rest {
			paths = append(paths, [2]int{a, b}, [2]int{b, a})
		}
	}
	w.cutFor(w.draw(2*time.Second, 8*time.Second), paths)
}

// isolateOldest cuts the oldest member, and often one more, off the others for so long
// that a strategy which follows it gives the quorum up.
func (w *world) isolateOldest() {
	l := w.leader()
	if l == nil || len(l.rep.members()) < 3 {
		return
	}
	members := slices.Clone(l.rep.members())
	slices.SortFunc(members, member.CompareAge)
	with := w.plan.IntN(2)
	var here, there []int
	for _, p := range w.procs {
		if p.self.ID == members[0].ID || (p.self.ID == members[1].ID && with == 1) {
			here = append(here, p.h.i)
		} else {
			there = append(there, p.h.i)
		}
	}

	var paths [][2]int
	for _, a := range here {
		for _, b := range there {
			paths = append(paths, [2]int{a, b}, [2]int{b, a})
		}
	}

	d := w.draw(8*time.Second, 16*time.Second)
	w.note("the oldest, %s, and %d more are cut off for %v", members[0].ID, len(here)-1, d)
	w.cutFor(d, paths)
}

// replace lets one leave in order; another takes its place.
func (w *world) replace(p *proc) {
	p.slot.after, p.slot.move = w.draw(100*ms, 2*time.Second), w.plan.IntN(2) == 0
	p.exec(p.leave)
}

// update replaces all, one after the other or a few at a time, by a new version.
func (w *world) update() {
	w.note("a rolling update begins")
	gap, version := w.draw(500*ms, 4*time.Second), "1.1.0"
	if (w.minority == updated || w.lacks != "") && w.plan.IntN(3) == 0 {
		version = "1.0.0" // it is taken back
	}
	for i, sl := range w.slots {
		w.at(time.Duration(i)*gap, func() {
			sl.version = version
			if sl.p != nil && !w.healed {
				w.replace(sl.p)
			}
		})
	}
}

// scale changes how many are wanted.
func (w *world) scale() {
	var wanted []*slot
	for _, sl := range w.slots {
		if sl.wanted {
			wanted = append(wanted, sl)
		}
	}

	if w.plan.IntN(2) == 0 && len(wanted) > 2 {
		n := 1 + w.plan.IntN(len(wanted)-2)
		w.note("%d of %d go", n, len(wanted))
		w.plan.Shuffle(len(wanted), func(i, j int) { wanted[i], wanted[j] = wanted[j], wanted[i] })
		for _, sl := range wanted[:n] {
			sl.wanted = false
			if sl.p != nil {
				sl.p.exec(sl.p.leave)
			}
		}
		return
	}
	w.grow(1 + w.plan.IntN(2))
}

// grow wants more processes.
func (w *world) grow(n int) {
	var idle []*slot
	for _, sl := range w.slots {
		if !sl.wanted {
			idle = append(idle, sl)
		}
	}

	w.note("%d more are wanted", n)
	for range n {
		switch {
		case len(idle) > 0:
			idle[0].want(w.draw(0, time.Second), true)
			idle = idle[1:]
		case len(w.slots) < 7:
			sl := &slot{w: w, i: len(w.slots), version: "1.0.0"}
			w.slots = append(w.slots, sl)
			sl.want(w.draw(0, time.Second), true)
		}
	}
}

// flap cuts one off again and again.
func (w *world) flap(p *proc) {
	on, off := w.draw(100*ms, 2*time.Second), w.draw(100*ms, 2*time.Second)
	n := 3 + w.plan.IntN(5)
	for i := range n {
		w.at(time.Duration(i)*(on+off), func() {
			if !w.healed {
				w.isolate(p, on, 3, false)
			}
		})
	}
}
