//go:build scale

package scale

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
)

const (
	idleFor = 30 * time.Second
	// stopSpread is the time over which the nodes of a scale-in start their shutdown.
	stopSpread = 2 * time.Second
	// overlap is how long an old node keeps running after its replacement has become ready.
	overlap = 30 * time.Second
	// quietFor is how long the table must be unchanged for an event to be over.
	quietFor = 3 * time.Second
)

// events lists what can happen to a cluster. Each function returns the share of the shards that need a new owner.
var events = map[string]func(w *world) (needed float64){
	"form":     func(w *world) float64 { return w.growTo(*nodeCount) },
	"refill":   func(w *world) float64 { return w.growTo(*nodeCount) },
	"double":   func(w *world) float64 { return w.growTo(2 * *nodeCount) },
	"idle":     func(*world) float64 { time.Sleep(idleFor); return 0 },
	"busy":     func(*world) float64 { time.Sleep(idleFor); return 0 },
	"crash":    func(w *world) float64 { return w.kill(w.followers()[:1]) },
	"crash3":   func(w *world) float64 { return w.kill(w.followers()[:3]) },
	"leader":   func(w *world) float64 { return w.kill([]*rig.Place{w.leader().Place}) },
	"zone":     (*world).loseZone,
	"halve":    (*world).halve,
	"update":   (*world).update,
	"blackout": (*world).blackout,
}

// places returns the places with or without a node. The order is random, but takes the zones in turn.
func (w *world) places(wanted bool) (out []*rig.Place) {
	byZone := make([][]*rig.Place, *zones)
	for _, i := range w.rnd.Perm(len(w.rig.Places())) {
		if at := w.rig.Places()[i]; w.wanted[at] == wanted {
			byZone[i%*zones] = append(byZone[i%*zones], at)
		}
	}
	for {
		slices.SortStableFunc(byZone, func(a, b []*rig.Place) int { return len(b) - len(a) })
		if len(byZone[0]) == 0 {
			return out
		}
		out, byZone[0] = append(out, byZone[0][0]), byZone[0][1:]
	}
}

func (w *world) followers() []*rig.Place {
	leader := w.leader().Place
	return slices.DeleteFunc(w.places(true), func(at *rig.Place) bool { return at == leader })
}

func (w *world) within(d time.Duration) time.Duration {
	return time.Duration(w.rnd.Int64N(int64(d) + 1))
}

func (w *world) start(places []*rig.Place) {
	for _, at := range places {
		w.wanted[at] = true
		at.Want(true, w.within(*startSpread))
	}
}

func (w *world) growTo(n int) float64 {
	missing := n - len(w.wanted)
	w.start(w.places(false)[:missing])
	return float64(missing) / float64(n)
}

func (w *world) kill(places []*rig.Place) float64 {
	share := float64(len(places)) / float64(len(w.wanted))
	for _, at := range places {
		delete(w.wanted, at)
		at.Want(false, 0)
		w.ecs.killedAt.Store(at.Now().ID, time.Now())
		at.Now().Kill()
	}
	return share
}

// blackout kills all nodes and starts new ones.
func (w *world) blackout() float64 {
	next := w.places(false)[:*nodeCount]
	w.kill(w.places(true))
	w.start(next)
	return 1
}

// loseZone removes the hosts of a zone without closing their connections. It takes the zone with a majority of
// the voters if there is one, and otherwise the leader's.
func (w *world) loseZone() float64 {
	node := func(at *rig.Place) member.Node {
		return member.Node{Addr: fmt.Sprint(at.Host(), ":", holdfast.DefaultClusterPort)}
	}
	zone := w.leader().Place.Index % *zones
	voters, _ := w.leader().Cluster().Voters()
	votes := map[int]int{}
	for _, p := range w.rig.Living() {
		if z := p.Place.Index % *zones; slices.Contains(voters, p.ID) {
			votes[z]++
			if 2*votes[z] > len(voters) {
				zone = z
			}
		}
	}

	lost := slices.DeleteFunc(w.places(true), func(at *rig.Place) bool { return at.Index%*zones != zone })
	for _, a := range lost {
		for b := range w.wanted {
			w.rig.Net.Cut(node(a), node(b))
		}
	}
	return w.kill(lost)
}

func stop(at *rig.Place) {
	at.Want(false, 0)
	if p := at.Now(); p != nil {
		p.Leave()
	}
}

func (w *world) halve() float64 {
	for _, at := range w.places(true)[:len(w.wanted)/2] {
		delete(w.wanted, at)
		time.AfterFunc(w.within(stopSpread), func() { stop(at) })
	}
	time.Sleep(stopSpread)
	return 0.5
}

// update replaces all nodes as ECS does with a maximum of 200% and a minimum of 100%.
func (w *world) update() float64 {
	old := w.places(true)
	next := w.places(false)[:len(old)]
	clear(w.wanted)
	w.version.Add(1)
	w.start(next)

	var replacing sync.WaitGroup
	limit := time.Now().Add(*settleLimit)
	for i, at := range next {
		replacing.Go(func() {
			for p := at.Now(); (p == nil || p.Node() == nil) && time.Now().Before(limit); p = at.Now() {
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(overlap)
			stop(old[i])
		})
	}
	replacing.Wait()
	return 1
}

// settle waits until the wanted nodes serve all shards, and no more shards move.
func (w *world) settle() (err error) {
	once, cancel := context.WithCancel(context.Background())
	cancel()
	time.Sleep(quietFor)
	for limit := time.Now().Add(*settleLimit); time.Now().Before(limit); time.Sleep(time.Second) {
		if time.Since(w.lastChange()) < quietFor {
			err = fmt.Errorf("the table still changes after %v", *settleLimit)
		} else if err = w.rig.Live(once); err == nil {
			break
		}
	}
	return err
}
