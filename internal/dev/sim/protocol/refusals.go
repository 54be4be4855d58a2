package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cluster/member"
)

// This file has the fault that a firewall or a stopped sidecar causes: connections to a running
// process are refused.

// refusalMode describes the network of a history, and whether its nodes trust refusals.
type refusalMode uint8

const (
	// reliable means that only hosts without a process refuse connections. Nodes trust refusals.
	reliable refusalMode = iota
	// distrusted means that there are false refusals and that nodes do not trust them. All
	// invariants hold.
	distrusted
	// misleading means that nodes trust refusals although some are false. See world.misled.
	misleading
)

func (w *world) trustsRefusals() bool { return w.refusals != distrusted }

// direction selects the connections of a host that are refused.
type direction uint8

const (
	outbound direction = 1 << iota
	inbound
	// deaf drops inbound packets, as happens when a stateless rule also rejects the replies.
	deaf
)

// directions are the combinations that faults draw from.
var directions = []direction{outbound, inbound, outbound | inbound, outbound | inbound, outbound | deaf}

func (w *world) drawDirection() direction { return directions[w.plan.IntN(len(directions))] }

// refuse refuses the connections between a host and all others for d, and breaks the established
// ones. If withStore is set, the host cannot reach the store either.
func (w *world) refuse(h *host, d time.Duration, dir direction, withStore bool) {
	w.note("connections of %s are refused for %v (1 outbound, 2 inbound, 4 inbound dropped: %d; no store: %v)", h.addr, d, dir, withStore)
	var refused, dropped [][2]int
	for i := range maxHosts {
		if i == h.i {
			continue
		}
		if dir&outbound != 0 {
			refused = append(refused, [2]int{h.i, i})
		}
		if dir&inbound != 0 {
			refused = append(refused, [2]int{i, h.i})
		}
		if dir&deaf != 0 {
			dropped = append(dropped, [2]int{i, h.i})
		}
	}

	if withStore {
		dropped = append(dropped, [2]int{h.i, theStore}, [2]int{theStore, h.i})
	}
	w.cutFor(d, dropped)
	w.refuseFor(d, refused, w.plan.IntN(2) == 0)
}

// refuseFor refuses connections on some paths for d. If idle is set, the connections between
// followers carry nothing at that moment, so only the leader's connections are seen to break.
func (w *world) refuseFor(d time.Duration, paths [][2]int, idle bool) {
	w.stats.Refusals++
	for _, c := range paths {
		w.net.refusals[c[0]][c[1]]++
		if a := w.hosts[c[0]].p; a != nil {
			a.lanes[c[1]] = false
		}
		if a, b := w.hosts[c[0]].p, w.hosts[c[1]].p; a != nil && b != nil && a.gen != 0 && b.gen != 0 && (!idle || a.lead != nil || b.lead != nil) {
			w.at(w.between(200*us, 10*ms), func() { a.exec(func() { a.onBroken(b.self) }) })
			w.at(w.between(200*us, 10*ms), func() { b.exec(func() { b.onBroken(a.self) }) })
		}
	}
	w.endRefusals(d, paths)
}

// endRefusals lets connections pass again after d.
func (w *world) endRefusals(d time.Duration, paths [][2]int) {
	w.at(d, func() {
		if w.healed {
			return
		}
		for _, c := range paths {
			w.net.refusals[c[0]][c[1]]--
		}
	})
}

// refuseFalsely refuses the connections of a process, often while it joins, leaves or is elected.
func (w *world) refuseFalsely(p *proc) {
	d, dir, withStore := w.duration(), w.drawDirection(), w.plan.IntN(3) == 0
	strike := func(h *host) {
		if !w.healed {
			w.refuse(h, d, dir, withStore)
		}
	}
	switch w.plan.IntN(8) {
	case 0: // before it joins
		w.when("started", func(q *proc, _ member.NodeID) { strike(q.h) })
		w.grow(1)
	case 1: // while it joins
		w.when("accepted", func(_ *proc, id member.NodeID) {
			if q := w.proc(id); q != nil {
				strike(q.h)
			}
		})
		w.grow(1)
	case 2:
		w.replace(p)
		w.at(w.draw(0, 150*ms), func() { strike(p.h) })
	case 3: // during an election
		if l := w.leader(); l != nil {
			w.crash(l, w.plan.IntN(2) == 0)
		}
		w.at(w.draw(0, w.timing.heartbeat), func() { strike(p.h) })
	case 4: // on a single path
		if q := w.victim(); q != p {
			w.note("%s refuses connections of %s for %v", q.self.ID, p.self.ID, d)
			w.refuseFor(d, [][2]int{{p.h.i, q.h.i}}, false)
		}
	default:
		strike(p.h)
	}
}

// proc returns the running process with an id, or nil.
func (w *world) proc(id member.NodeID) *proc {
	if i := slices.IndexFunc(w.procs, func(q *proc) bool { return q.self.ID == id }); i >= 0 {
		return w.procs[i]
	}
	return nil
}

// Scripts whose only fault is that the connections of one node are refused. Nodes trust refusals,
// except in RefusedPod.
const (
	RefusedPod    = "the connections of a member are refused where that is not trusted"
	RefusedMember = "the connections of a member are refused"
	RefusedLeaver = "the connections of a leaving member are refused"
	RefusedJoiner = "the connections of a new node are refused"
	RefusedInTurn = "the members refuse the leader one after the other"
	// RefusedUnnoticed is a firewall that resets the connections of a node's peers, while the node itself sees only silence.
	RefusedUnnoticed = "a member does not notice that its connections are refused"
)

// RefusedPaths is the script in which connections are refused on arbitrary paths.
const RefusedPaths = "connections are refused between some members"

// withSettledVoters delays a script until the leader has promoted all voters. A new cluster serves calls before that,
// but its generation may not yet survive the loss of a member.
func withSettledVoters(play func(*world)) func(*world) {
	return func(w *world) {
		w.needsVoters = true
		w.awaitLive(5*time.Second, "ready to lose a voter", func() {
			w.needsVoters = false
			play(w)
		})
	}
}

// survivesRefusals refuses the connections of a host, and checks that the generation and the given
// processes outlive that.
func (w *world) survivesRefusals(h *host, dir direction, healthy []*proc) {
	if w.refusals == reliable {
		w.refusals = misleading
	}
	d := w.duration()
	if w.plan.IntN(4) == 0 {
		d = w.draw(20*time.Second, 80*time.Second) // some outlast the lease
	}
	w.refuse(h, d, dir, w.plan.IntN(3) == 0)
	w.mustOutlive(d, healthy)
}

// mustOutlive checks that the generation and the given processes outlive a fault that lasts for d.
func (w *world) mustOutlive(d time.Duration, healthy []*proc) {
	g := w.store.row.Generation
	w.at(d+15*time.Second, func() {
		if now := w.store.row.Generation; now != g {
			w.oracle.violate("refusal", "generation %d was replaced by %d although its majority was healthy", g, now)
		}
		for _, p := range healthy {
			if p.ended != "" {
				w.oracle.violate("refusal", "%s has ended although it was healthy: %s", p.self.ID, p.ended)
			}
		}
		w.awaitRecovery(20 * time.Second)
	})
}

func (w *world) refuseMember() {
	p := w.victim()
	w.punctual = true
	w.survivesRefusals(p.h, w.drawDirection(), w.others(p))
}

func (w *world) refuseUnnoticed() {
	w.refusals = misleading
	w.at(w.draw(time.Second, 2*time.Second), func() { // pledges are exchanged by then
		p, d := w.victim(), w.duration()
		w.note("connections to %s are refused for %v, and its own packets are dropped", p.self.ID, d)
		var refused, dropped [][2]int
		for _, q := range w.others(p) {
			refused, dropped = append(refused, [2]int{q.h.i, p.h.i}), append(dropped, [2]int{p.h.i, q.h.i})
			p.lanes[q.h.i], q.lanes[p.h.i] = false, false
			w.net.refusals[q.h.i][p.h.i]++
			w.at(w.between(200*us, 10*ms), func() { q.exec(func() { q.onBroken(p.self) }) })
		}

		w.stats.Refusals++
		w.cutFor(d, dropped)
		w.endRefusals(d, refused)
		w.mustOutlive(d, w.others(p))
	})
}

// refuseInTurn separates the leader from one member after the other, within two seconds.
func (w *world) refuseInTurn() {
	w.refusals, w.punctual = misleading, true
	l, d, both := w.leader(), w.draw(3*time.Second, 20*time.Second), w.plan.IntN(2) == 0
	for _, q := range w.others(l) {
		paths := [][2]int{{l.h.i, q.h.i}}
		if both {
			paths = append(paths, [2]int{q.h.i, l.h.i})
		}
		after := w.draw(0, 2*time.Second)
		w.at(after, func() {
			w.note("connections are refused on the paths %v", paths)
			w.refuseFor(d-after, paths, false)
		})
	}
	w.mustOutlive(d, w.others(l))
}

// refusePaths refuses connections on a random set of paths, which start at different times.
func (w *world) refusePaths() {
	w.refusals, w.punctual = misleading, true
	d, spread, share := w.duration(), w.draw(0, time.Second)*time.Duration(w.plan.IntN(2)), 1+w.plan.IntN(3)
	for i, p := range w.procs {
		for _, q := range w.procs[:i] {
			if w.plan.IntN(4) >= share {
				continue
			}
			both := [][2]int{{p.h.i, q.h.i}, {q.h.i, p.h.i}}
			paths := [...][][2]int{both, both, both[:1], both[1:]}[w.plan.IntN(4)]
			w.at(w.draw(0, spread), func() {
				w.note("connections are refused on the paths %v for %v", paths, d)
				w.refuseFor(d, paths, false)
			})
		}
	}
	w.at(spread+d+15*time.Second, func() { w.awaitRecovery(liveWithin) })
}

func (w *world) refuseLeaver() {
	p := w.victim()
	healthy := w.others(p)
	w.replace(p)
	p.slot.move = true
	w.at(w.draw(0, 20*ms), func() { w.survivesRefusals(p.h, w.drawDirection(), healthy) })
}

func (w *world) refuseJoiner() {
	w.bootSettings = bootstrap.Settings{RequiredContactPoints: 1, StableMargin: 500 * ms, IgnoreSilent: true}
	w.when("started", func(p *proc, _ member.NodeID) { w.survivesRefusals(p.h, w.drawDirection(), w.others(p)) })
	w.grow(1)
}

func (w *world) others(p *proc) []*proc {
	return slices.DeleteFunc(slices.Clone(w.procs), func(q *proc) bool { return q == p })
}
