package rig

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Fault is something that is wrong for a while: with paths, with the store or with a
// process. Several may be on at a time, also for the same.
type Fault struct {
	// Text says what is wrong, for the history.
	Text string
	// Cut paths, by the addresses of nodes.
	Cut []Path
	// Weak paths are slow by Delay and lose a share of messages.
	Weak  []Path
	Delay time.Duration
	Loss  float64
	// Paused process.
	Paused *Process
	// Store is what is wrong with the store, at Place or, when that is nil, for all.
	Store storeFault
	Place *Place
}

// Path is one direction between two addresses.
type Path struct{ From, To string }

// faults are what is wrong at the moment.
type faults struct {
	rig *Rig
	rnd *rand.Rand // of what Hurt draws

	mu     sync.Mutex
	base   time.Duration // delay of all paths
	active []*Fault
	healed chan struct{} // closed and replaced by heal
	count  int
	// storeBusyUntil is when an overloaded store will have served all queued operations.
	storeBusyUntil time.Time
}

// resetPaths resets the base delay of all paths and the timeout after which connections break.
func (f *faults) resetPaths() {
	f.base = time.Duration(100+f.rnd.IntN(900)) * time.Microsecond
	f.rig.Net.BreakAfter([...]time.Duration{time.Second, 3 * time.Second, 8 * time.Second}[f.rnd.IntN(3)])
	all := f.rig.addresses(nil)
	f.apply(&Fault{Cut: oneWay(all, all)})
}

// Begin makes something wrong until End or Heal.
func (r *Rig) Begin(p *Fault) {
	f := &r.faults
	f.mu.Lock()
	f.active = append(f.active, p)
	f.count++
	f.mu.Unlock()
	if p.Paused != nil {
		p.Paused.pause()
	}
	f.apply(p)
}

// End ends a fault; others of the same paths stay.
func (r *Rig) End(p *Fault) {
	f := &r.faults
	f.mu.Lock()
	before := len(f.active)
	f.active = slices.DeleteFunc(f.active, func(q *Fault) bool { return q == p })
	ended := len(f.active) < before
	paused := slices.ContainsFunc(f.active, func(q *Fault) bool { return p.Paused != nil && q.Paused == p.Paused })
	f.mu.Unlock()
	if !ended {
		return // by Heal
	}
	r.note("over: %s", p.Text)
	if p.Paused != nil && !paused {
		p.Paused.resume()
	}
	f.apply(p)
}

// For begins a fault and ends it after d, without waiting for that.
func (r *Rig) For(p *Fault, d time.Duration) {
	r.note("%s for %v", p.Text, d.Round(time.Millisecond))
	r.Begin(p)
	r.faults.mu.Lock()
	healed := r.faults.healed
	r.faults.mu.Unlock()
	r.tasks.Go(func() {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
			r.End(p)
		case <-healed:
		}
	})
}

// heal ends all faults, and what Hurt still has in mind.
func (f *faults) heal() {
	f.mu.Lock()
	active := slices.Clone(f.active)
	close(f.healed)
	f.healed = make(chan struct{})
	f.mu.Unlock()
	for _, p := range active {
		f.rig.End(p)
	}
}

// Faults is how many there have been.
func (r *Rig) Faults() int {
	r.faults.mu.Lock()
	defer r.faults.mu.Unlock()
	return r.faults.count
}

// apply makes the network what the active faults say, on the paths of p.
func (f *faults) apply(p *Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, path := range slices.Concat(p.Cut, p.Weak) {
		cut, delay, loss := false, f.base, 0.0
		for _, q := range f.active {
			cut = cut || slices.Contains(q.Cut, path)
			if slices.Contains(q.Weak, path) {
				delay, loss = max(delay, q.Delay), max(loss, q.Loss)
			}
		}
		from, to := member.Node{Addr: path.From}, member.Node{Addr: path.To}
		if cut {
			f.rig.Net.CutOneWay(from, to)
		} else {
			f.rig.Net.Mend(from, to)
		}
		f.rig.Net.Delay(from, to, delay)
		f.rig.Net.Drop(from, to, loss)
	}
}

// store says what is wrong with the store for a process.
func (f *faults) store(p *Process) (out storeFault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, q := range f.active {
		if q.Place == nil || q.Place == p.Place {
			out.down = out.down || q.Store.down
			out.doubt, out.slow = max(out.doubt, q.Store.doubt), max(out.slow, q.Store.slow)
			out.interval = max(out.interval, q.Store.interval)
		}
	}
	return out
}

// StoreOverloaded is a fault that limits the store to perSecond operations on entities.
func StoreOverloaded(perSecond int) *Fault {
	return &Fault{
		Text:  fmt.Sprintf("the store serves only %d operations per second", perSecond),
		Store: storeFault{interval: time.Second / time.Duration(perSecond)},
	}
}

// StoreDown is a fault of the store, at a place or, when at is nil, for all nodes.
func StoreDown(at *Place) *Fault {
	if at == nil {
		return &Fault{Text: "the store is down", Store: storeFault{down: true}}
	}
	return &Fault{Text: fmt.Sprintf("the store is down for node %d", at.Index), Store: storeFault{down: true}, Place: at}
}

// CutOff is a fault that lets nothing through between two groups of places.
func CutOff(text string, a, b []*Place) *Fault {
	return &Fault{Text: text, Cut: between(addressesOf(a), addressesOf(b))}
}

// Pause is a fault that makes a process stand still.
func Pause(p *Process) *Fault { return &Fault{Text: "pause " + p.String(), Paused: p} }

func addressesOf(places []*Place) (out []string) {
	for _, at := range places {
		out = append(out, at.addr())
	}
	return out
}

// addresses of all places but one.
func (r *Rig) addresses(without *Place) []string {
	return addressesOf(slices.DeleteFunc(slices.Clone(r.places), func(at *Place) bool { return at == without }))
}

func oneWay(from, to []string) (paths []Path) {
	for _, a := range from {
		for _, b := range to {
			paths = append(paths, Path{a, b})
		}
	}
	return paths
}

func between(a, b []string) []Path { return append(oneWay(a, b), oneWay(b, a)...) }

// Hurt draws faults from the seed and lets them happen within d, after which it
// returns. Those that are still on end by themselves, or by Heal.
func (r *Rig) Hurt(ctx context.Context, d time.Duration) {
	r.faults.mu.Lock()
	plans := r.faults.plan(d)
	r.faults.mu.Unlock()
	began := time.Now()
	var wg sync.WaitGroup
	for _, p := range plans {
		if !Sleep(ctx, p.at-time.Since(began)) {
			break
		}
		wg.Go(func() { r.injectFault(p) })
	}
	wg.Wait()
	_ = Sleep(ctx, d-time.Since(began))
}

// Heal ends all faults.
func (r *Rig) Heal() { r.faults.heal() }

// names of places, for people.
func names(places []*Place) string {
	out := make([]string, len(places))
	for i, at := range places {
		out[i] = fmt.Sprint(at.Index)
	}
	return strings.Join(out, ", ")
}

// byAddr orders processes by their address.
func byAddr(a, b *Process) int { return cmp.Compare(a.Place.Index, b.Place.Index) }
