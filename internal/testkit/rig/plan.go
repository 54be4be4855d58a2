package rig

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// kind is what goes wrong.
type kind uint8

const (
	kill kind = iota
	killMany
	pause
	isolate
	split
	blind
	bridge
	zone
	delay
	drop
	leave
	join
	storeDown
	storeDoubt
	storeSlow
	apart
	remnant
	swap
	kinds
)

// weights say how often each kind is drawn.
var weights = [kinds]int{ //nolint:gochecknoglobals // a constant
	kill: 12, killMany: 3, pause: 10, isolate: 8, split: 6, blind: 6, bridge: 4, zone: 4, delay: 5, drop: 4, leave: 8, join: 5,
	storeDown: 4, storeDoubt: 6, storeSlow: 3, apart: 5, remnant: 3, swap: 4,
}

// planned is a fault to come. Which process it hits is decided when it begins.
type planned struct {
	kind   kind
	at     time.Duration
	lasts  time.Duration
	leader bool // hits the leader if there is one
	pick   uint64
	again  bool // what was killed or left starts again, also where there are spares
	amount float64
}

// plan draws the faults of a time: one every three to seven seconds.
func (f *faults) plan(d time.Duration) []planned {
	total := 0
	for _, n := range weights {
		total += n
	}
	rnd := f.rnd
	window := d * 9 / 10
	out := make([]planned, 1+int(d/(time.Duration(3000+rnd.IntN(4000))*time.Millisecond)))
	for i := range out {
		n, k := rnd.IntN(total), kind(0)
		for n >= weights[k] {
			n -= weights[k]
			k++
		}

		// Most are short against the session, some long enough for a downing.
		lasts := time.Duration(50+rnd.IntN(3000)) * time.Millisecond
		if rnd.IntN(3) == 0 {
			lasts = time.Duration(3000+rnd.IntN(12000)) * time.Millisecond
		}

		out[i] = planned{
			kind: k, at: time.Duration(rnd.Int64N(int64(max(window, 1)))), lasts: lasts, leader: rnd.IntN(3) == 0,
			pick: rnd.Uint64(), again: rnd.IntN(5) > 0, amount: rnd.Float64(),
		}
		if i > 0 && rnd.IntN(3) == 0 { // some come together
			out[i].at = min(out[i-1].at+time.Duration(rnd.IntN(400))*time.Millisecond, d)
		}
	}
	slices.SortStableFunc(out, func(a, b planned) int { return cmp.Compare(a.at, b.at) })
	return out
}

// victims orders the living processes for a fault: the first is hit.
func (r *Rig) victims(p planned) []*Process {
	procs := slices.DeleteFunc(r.Living(), func(p *Process) bool { return p.Cluster() == nil })
	slices.SortFunc(procs, byAddr)
	rnd := rand.New(rand.NewPCG(p.pick, 0))
	rnd.Shuffle(len(procs), func(i, j int) { procs[i], procs[j] = procs[j], procs[i] })
	if p.leader {
		slices.SortStableFunc(procs, func(a, b *Process) int { return leads(b) - leads(a) })
	}
	return procs
}

func leads(p *Process) int {
	if p.Cluster().Leads() {
		return 1
	}
	return 0
}

// injectFault starts a planned fault.
func (r *Rig) injectFault(p planned) {
	procs := r.victims(p)
	if len(procs) == 0 {
		return
	}
	victim := procs[0]
	restart := time.Duration(p.amount*float64(5*time.Second)) + 20*time.Millisecond
	switch p.kind { //nolint:exhaustive // the others last a while
	case kill:
		r.Kill(victim, p.again || r.fewWanted(), restart)
	case killMany:
		for _, v := range procs[:min(2+int(p.amount*float64(len(procs)-1)), len(procs))] {
			r.Kill(v, true, time.Duration(p.pick%uint64(4*time.Second)))
		}
	case swap:
		// A voter comes back blank at once, and then the leader dies.
		r.Kill(victim, true, 0)
		<-time.After(time.Duration(p.amount * float64(400*time.Millisecond)))
		for _, v := range r.Living() {
			if v.Cluster() != nil && v.Cluster().Leads() {
				r.Kill(v, true, restart)
			}
		}
	case leave:
		if victim.Node() != nil {
			r.note("stop %s", victim)
			victim.Place.Want(p.again || r.fewWanted(), restart)
			victim.Leave()
			r.countFault()
		}
	case join:
		for _, at := range r.places {
			if wanted, _ := at.state(); !wanted {
				r.note("start node %d", at.Index)
				at.Want(true, 0)
				r.countFault()
				break
			}
		}
	default:
		if f := r.newLastingFault(p, victim, procs); f != nil {
			r.For(f, p.lasts)
		}
	}
}

// Kill ends a process as SIGKILL does, and says whether another one follows it.
func (r *Rig) Kill(p *Process, again bool, restart time.Duration) {
	r.note("kill %s", p)
	p.Place.Want(again, restart)
	p.Kill()
	r.countFault()
}

// countFault counts a fault that does not last.
func (r *Rig) countFault() {
	r.faults.mu.Lock()
	r.faults.count++
	r.faults.mu.Unlock()
}

// fewWanted reports whether there must not be fewer nodes.
func (r *Rig) fewWanted() bool {
	n := 0
	for _, at := range r.places {
		if wanted, _ := at.state(); wanted {
			n++
		}
	}
	return n <= r.cfg.Nodes
}

// newLastingFault returns a fault that has a duration, or nil if a split would leave one side empty.
func (r *Rig) newLastingFault(p planned, victim *Process, procs []*Process) *Fault {
	own, others := []string{victim.Place.addr()}, r.addresses(victim.Place)
	alone := between(own, others)
	switch p.kind { //nolint:exhaustive // the others are over at once
	case pause:
		return Pause(victim)
	case isolate:
		return &Fault{Text: "cut off " + victim.String(), Cut: alone}
	case apart:
		// The node restarts, and cannot reach any other.
		r.Kill(victim, true, 0)
		return &Fault{Text: fmt.Sprintf("cut off the place of node %d", victim.Place.Index), Cut: alone}
	case remnant:
		// All nodes but one are killed, and their replacements cannot reach the survivor.
		for _, v := range procs[1:] {
			r.Kill(v, true, 0)
		}
		return &Fault{Text: "cut off " + victim.String(), Cut: alone}
	case split:
		var a, b []*Place
		for i, at := range r.places {
			if p.pick>>i&1 == 0 {
				a = append(a, at)
			} else {
				b = append(b, at)
			}
		}
		if len(a) == 0 || len(b) == 0 {
			return nil
		}
		return CutOff(fmt.Sprintf("split nodes %s from %s", names(a), names(b)), a, b)
	case blind:
		switch p.pick % 4 {
		case 0:
			return &Fault{Text: "nothing reaches " + victim.String(), Cut: oneWay(others, own)}
		case 1:
			return &Fault{Text: "nothing leaves " + victim.String(), Cut: oneWay(own, others)}
		}
		to := others[int(p.pick/4%uint64(len(others)))]
		return &Fault{Text: fmt.Sprintf("nothing gets from %s to %s", victim, to), Cut: []Path{{own[0], to}}}
	case bridge:
		var a, b []string
		for i, addr := range others {
			if i%2 == 0 {
				a = append(a, addr)
			} else {
				b = append(b, addr)
			}
		}
		return &Fault{Text: "only " + victim.String() + " reaches both sides", Cut: between(a, b)}
	case zone:
		var in, out []*Place
		for _, at := range r.places {
			if at.zone == victim.Place.zone {
				in = append(in, at)
			} else {
				out = append(out, at)
			}
		}
		return CutOff("cut off zone "+victim.Place.zone, in, out)
	case delay:
		away := time.Duration(1+p.amount*p.amount*400) * time.Millisecond
		return &Fault{Text: fmt.Sprintf("%s is %v away", victim, away), Weak: alone, Delay: away}
	case drop:
		loss := 0.01 + 0.2*p.amount*p.amount
		return &Fault{Text: fmt.Sprintf("%s loses %.0f %% of its messages", victim, 100*loss), Weak: alone, Loss: loss}
	}

	f := &Fault{}
	switch p.kind { //nolint:exhaustive // the store's are left
	case storeDown:
		f = StoreDown(nil)
	case storeDoubt:
		f.Text, f.Store.doubt = "the store does not always say what became of a write", 0.05+0.6*p.amount
	case storeSlow:
		f.Text, f.Store.slow = "the store is slow", time.Duration(p.amount*float64(2*time.Second))
	}

	if p.pick%2 == 0 {
		f.Text, f.Place = fmt.Sprintf("for node %d: %s", victim.Place.Index, f.Text), victim.Place
	}
	return f
}
