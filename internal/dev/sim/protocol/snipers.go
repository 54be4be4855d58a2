package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// sniper strikes at a moment that chance seldom hits.
type sniper struct {
	at   string
	skip int
	hit  func(p *proc, subject member.NodeID)
}

// moments at which a sniper may strike.
var moments = []string{
	"placed", "expired", "registered", "changed", "changed", "promised", "formed", "leading", "released", "committed", "committed", "renews", "writes", "accepted", "judged",
}

// when has something happen at the next step of a kind.
func (w *world) when(at string, hit func(p *proc, id member.NodeID)) {
	w.snipers = append(w.snipers, &sniper{at: at, hit: hit})
}

// armSniper schedules a random fault for a random step of the protocol, and often provokes that step.
func (w *world) armSniper() {
	s := &sniper{at: moments[w.plan.IntN(len(moments))], skip: w.plan.IntN(4)}
	what, d, ways := w.plan.IntN(9), w.duration(), 1+w.plan.IntN(3)
	withStore := w.plan.IntN(3) == 0
	delay := w.draw(0, 3*ms)
	if w.plan.IntN(2) == 0 {
		delay = 0
	}

	w.note("something waits for %q", s.at)
	switch s.at {
	case "renews", "writes":
		s.skip = w.plan.IntN(30)
		if w.plan.IntN(4) != 0 {
			what, d, delay = 2, w.draw(w.timing.TTL/2, w.timing.TTL*2), 0
		}
	case "changed", "registered":
		if w.plan.IntN(2) == 0 {
			what = 6
		}
		if p := w.victim(); p != nil && p.lead == nil && w.plan.IntN(2) == 0 {
			w.crash(p, true)
			p.slot.after = w.draw(10*ms, 500*ms)
		} else {
			w.grow(1)
		}
	case "accepted":
		w.grow(1)
	case "promised", "formed":
		if w.plan.IntN(2) == 0 {
			w.killVoters()
		}
	case "leading":
		if l := w.leader(); l != nil && w.plan.IntN(2) == 0 {
			w.isolate(l, w.duration(), 1+w.plan.IntN(3), false)
		}
	case "expired", "placed":
		if p := w.victim(); p != nil && w.plan.IntN(2) == 0 {
			w.isolate(p, w.duration(), 1+w.plan.IntN(3), false)
		}
	}

	if s.at == "judged" {
		s.skip = 0
		if p := w.victim(); p != nil {
			w.isolate(p, 2*w.timing.TTL, 3, false)
		}
		s.hit = func(_ *proc, subject member.NodeID) { w.reconnectBriefly(subject, d) }
		w.snipers = append(w.snipers, s)
		return
	}

	s.hit = func(p *proc, subject member.NodeID) {
		if i := slices.IndexFunc(w.procs, func(q *proc) bool { return q.self.ID == subject }); i >= 0 && w.plan.IntN(3) == 0 {
			p = w.procs[i]
		}
		strike := func() {
			if p.isDead || w.healed {
				return
			}
			w.note("%q has come to %s", s.at, p.self.ID)
			switch what {
			case 0:
				w.crash(p, true)
			case 1:
				w.crash(p, false)
			case 2:
				p.pause(min(d, 8*time.Second))
			case 3, 4:
				w.isolate(p, d, ways, withStore)
			case 5:
				w.split(d)
			case 7:
				w.killVoters()
			case 6, 8:
				w.isolate(p, d, 3, false)
				w.cutStore(p, d)
			}
		}

		// A crash (0 or 1) is always a separate event, because the current step would otherwise continue after it.
		if delay == 0 && what > 1 {
			strike()
			return
		}
		w.at(delay, strike)
	}
	w.snipers = append(w.snipers, s)
}

// reconnectBriefly lets a process that is cut off reach the others for a moment, and then cuts
// it off for d.
func (w *world) reconnectBriefly(id member.NodeID, d time.Duration) {
	p := w.proc(id)
	if p == nil {
		return
	}
	w.note("%s is back for a moment", id)
	cuts := w.net.cuts
	for j := range maxHosts {
		w.net.cuts[p.h.i][j], w.net.cuts[j][p.h.i] = 0, 0
	}

	w.at(w.draw(100*ms, 600*ms), func() {
		if w.healed {
			return
		}
		for j := range maxHosts {
			w.net.cut(p.h.i, j, cuts[p.h.i][j])
			w.net.cut(j, p.h.i, cuts[j][p.h.i])
		}
		w.isolate(p, d, 3, false)
	})
}

// cutStore cuts everybody but one process off the store.
func (w *world) cutStore(but *proc, d time.Duration) {
	var paths [][2]int
	for i := range maxHosts {
		if i != but.h.i {
			paths = append(paths, [2]int{i, theStore}, [2]int{theStore, i})
		}
	}
	w.note("only %s reaches the store for %v", but.self.ID, d)
	w.cutFor(d, paths)
}

// onMoment reports a step of the protocol to the snipers that wait for it.
func (w *world) onMoment(kind string, p *proc, subject member.NodeID) {
	for i, s := range w.snipers {
		if s.at != kind {
			continue
		}
		s.skip--
		if s.skip < 0 {
			w.snipers = slices.Delete(w.snipers, i, i+1)
			s.hit(p, subject)
			return
		}
	}
}

// endsSession returns the member whose session a command ends, "" for none.
func endsSession(c table.Command) member.NodeID {
	switch c := c.(type) {
	case table.Expire:
		return c.ID
	case table.SetStatus:
		if c.Status == member.Down {
			return c.ID
		}
	}
	return ""
}
