package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// This file has scripts of cases that the drawn faults of a history hardly ever bring about. Each
// is there because a mistake in the rules stayed unseen without it.

// Halved is the script in which half of four voters die at once, so that the other half goes on
// without a loss. More than one node then has a log, and a time at which it heard the leader last.
const Halved = "half of the voters die while one is added"

// halve lets a cluster of three grow, and kills the leader and the fourth voter as soon as that one
// is registered or votes. Another voter has not heard the leader for a while.
func (w *world) halve() {
	l := w.leader()
	var deaf *proc
	for _, p := range w.procs {
		if p != l && (deaf == nil || w.plan.IntN(2) == 0) {
			deaf = p
		}
	}

	began := "registered"
	if w.plan.IntN(2) == 0 {
		began = "changed"
	}
	w.when("accepted", func(p *proc, _ member.NodeID) {
		w.note("%s does not hear %s any more", deaf.self.ID, p.self.ID)
		w.cutFor(10*time.Second, [][2]int{{p.h.i, deaf.h.i}, {deaf.h.i, p.h.i}})
		w.when(began, func(p *proc, voter member.NodeID) {
			w.at(w.draw(0, 3*ms), func() {
				w.note("%s and %s are killed", p.self.ID, voter)
				for _, q := range slices.Clone(w.procs) {
					if q == p || q.self.ID == voter {
						w.crash(q, true)
					}
				}
			})
		})
	})
	w.grow(2)
	w.at(15*time.Second, func() { w.awaitRecovery(20 * time.Second) })
}

// ComesAndGoes is the script in which a voter does not hear that a third one is added, and reads in
// the claim that it is being removed: the voters are to be the ones that this voter knows anyway.
const ComesAndGoes = "a voter comes and goes while another hears nothing"

// comeAndGo lets a third node become a voter and leave, and cuts the second one off in between.
func (w *world) comeAndGo() {
	l := w.leader()
	w.when("registered", func(_ *proc, voter member.NodeID) {
		for _, p := range slices.Clone(w.procs) {
			switch {
			case p.self.ID == voter:
				p.slot.wanted = false
				w.at(w.draw(100*ms, 2*time.Second), func() { p.exec(p.leave) })
			case p != l:
				w.isolate(p, 12*time.Second, 3, false)
			}
		}
	})
	w.grow(1)
	w.at(25*time.Second, func() { w.awaitRecovery(20 * time.Second) })
}

// GrowsUnseen is the script in which a voter reads in the claim that a third one is being added, and
// the others, who have done so, reach everything but the store.
const GrowsUnseen = "a voter is added and only another reaches the store"

// growUnseen cuts the second voter off the others, and these off the store, when a third is added.
func (w *world) growUnseen() {
	l := w.leader()
	w.when("registered", func(_ *proc, voter member.NodeID) {
		for _, p := range w.procs {
			if p != l && p.self.ID != voter {
				w.isolate(p, 12*time.Second, 3, false)
				w.cutStore(p, 12*time.Second)
				return
			}
		}
	})
	w.grow(1)
	w.at(25*time.Second, func() { w.awaitRecovery(20 * time.Second) })
}

// Restored is the script in which a member releases a shard just before its session is revoked for
// keeping it, and is cut off as soon as its renewals count again.
const Restored = "a member is cut off when its renewals count again"

// restore keeps a member from releasing shards until the leader revokes its session.
func (w *world) restore() {
	l := w.leader()
	i := slices.IndexFunc(w.procs, func(p *proc) bool { return p != l })
	p := w.procs[i]
	p.sticks = w.now + time.Minute
	revoked := false
	var look func()
	look = func() {
		switch is := l.lead != nil && l.lead.m.Book().Causes(p.self.ID) != 0; {
		case is && !revoked:
			revoked, p.sticks = true, w.now+w.draw(0, w.timing.TTL)
		case revoked && !is:
			w.at(w.draw(0, 50*ms), func() { w.isolate(p, 8*time.Second, 3, false) })
			return
		}
		w.at(ms, look)
	}
	look()
	w.grow(1)
	w.at(25*time.Second, func() {
		p.sticks = 0
		w.awaitRecovery(30 * time.Second)
	})
}

// Yields is the script in which the majority leaves the generation to the oldest member, as
// sbr.KeepOldest can require, while one of its members does not hear that yet.
const Yields = "the majority stops for the oldest member and one lags behind"

// yield cuts the oldest member off the others, and delays the log and the table on their way to
// one of these.
func (w *world) yield() {
	members := slices.Clone(w.leader().rep.members())
	slices.SortFunc(members, member.CompareAge)
	d := w.draw(12*time.Second, 20*time.Second)
	for _, p := range w.procs {
		switch p.self.ID {
		case members[0].ID:
			w.isolate(p, d, 3, false)
		case members[1+w.plan.IntN(2)].ID:
			w.delayUpdates(p)
		}
	}
	w.at(d, func() { w.awaitRecovery(liveWithin) })
}

// Replaced is the script in which a leader is replaced, and hears the last answers of the voters
// long after they were sent. Only one member still reaches it.
const Replaced = "a leader that hears the voters late is replaced"

// replaceLeader delays the answers to the leader, and then cuts it and one member off the others. These
// do not hear it any more, and it hears them.
func (w *world) replaceLeader() {
	l := w.leader()
	i := w.plan.IntN(len(w.procs) - 1)
	if w.procs[i] == l {
		i = len(w.procs) - 1
	}

	loyal := w.procs[i]
	w.net.back[l.h.i] = w.draw(200*ms, 600*ms)
	w.at(w.draw(2*time.Second, 4*time.Second), func() {
		var paths [][2]int
		for _, p := range w.procs {
			if p != l && p != loyal {
				paths = append(paths, [2]int{l.h.i, p.h.i}, [2]int{loyal.h.i, p.h.i}, [2]int{p.h.i, loyal.h.i})
			}
		}
		w.cutFor(10*time.Second, paths)
	})
	w.at(15*time.Second, func() {
		w.net.back[l.h.i] = 0
		w.awaitRecovery(liveWithin)
	})
}

// Outwaited is the script in which a member that reaches only the store sees no renewal of the lease for a
// while, because the others reach all but the store.
const Outwaited = "a lone member waits for the lease of the others"

// outwait cuts a member off the others, and these off the store for about as long as the lease lasts.
func (w *world) outwait() {
	l := w.leader()
	p := w.procs[slices.IndexFunc(w.procs, func(p *proc) bool { return p != l })]
	w.isolate(p, 4*w.lease, 3, false)
	w.at(w.draw(0, 2*w.lease), func() { w.cutStore(p, w.draw(w.lease/2, 3*w.lease/2)) })
	w.at(4*w.lease, func() { w.awaitRecovery(liveWithin) })
}
