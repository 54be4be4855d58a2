//go:build system

package splitbrain_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	shards = 9
	// watchFor is longer than the cluster's lease in the store, plus the time that a node waits for a session.
	watchFor = 100 * time.Second
	// settleFor is longer than a node runs without a session.
	settleFor = 20 * time.Second
	tick      = 50 * time.Millisecond
)

// world runs a scenario on simulated nodes. Nodes that stop are not replaced.
type world struct {
	*scenario
	t     *testing.T
	rig   *rig.Rig
	touch sharding.Method[int, int]

	mu      sync.Mutex
	history []string
}

// outcome describes a run. Its lists hold the names of nodes.
type outcome struct {
	leader    string   // at the time of the fault
	voters    []string // at the time of the fault
	survivors []string // still running at the end
	impaired  []string // survivors that cannot call every entity
}

// runWorld calls test in virtual time, and logs the history if the test fails.
func runWorld(t *testing.T, s *scenario, store bool, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, store)
		defer func() {
			w.rig.Close()
			time.Sleep(2 * time.Minute) // for the timers of killed nodes
			if t.Failed() {
				t.Log(strings.Join(w.history, "\n"))
			}
		}()

		test(w)
	})
}

func newWorld(t *testing.T, s *scenario, store bool) *world {
	t.Helper()
	w := &world{scenario: s, t: t}
	counters := sharding.NewType[int]("counter")
	counters.Shards = shards
	w.touch = sharding.Handle(counters, "touch", func(*int, int) (int, error) { return 0, nil })

	founder := w.byAge()[0].name
	w.rig = rig.New(rig.Config{
		Seed: 1, Spares: len(s.nodes), NoStore: !store, Note: w.note,
		Dependencies: func(_ *rig.Process, e *environment.Dependencies) { e.Shards = shards },
		Node: func(p *rig.Process) holdfast.Config {
			n := s.nodes[p.Place.Index]
			c := holdfast.Config{Cluster: "test", Entities: []sharding.Entity{counters}, Roles: n.roles, Zone: n.zone, Logger: slog.New(slog.DiscardHandler)}
			c.SplitBrain = holdfast.SplitBrain{Strategy: s.strategy, MaxVoters: s.maxVoters, KnownRoles: []string{"role1", "role2", "role3"}}
			c.Bootstrap.RequiredContactPoints, c.Bootstrap.JoinOnly = 1, n.name != founder
			return c
		},
	})
	return w
}

func (w *world) note(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history = append(w.history, time.Now().Format("04:05.000 ")+text)
}

func (s *scenario) byAge() []node {
	return slices.SortedStableFunc(slices.Values(s.nodes), func(a, b node) int { return cmp.Compare(a.age, b.age) })
}

func (n node) joining() bool { return n.status == "Joining" || n.status == "WeaklyUp" }

func (w *world) place(name string) *rig.Place { return w.rig.Places()[w.index(name)] }

func (w *world) name(p *rig.Process) string { return w.nodes[p.Place.Index].name }

func (w *world) cut(links []link) *rig.Fault {
	f := &rig.Fault{Text: fmt.Sprint("cut ", links)}
	for _, l := range links {
		if w.index(l[0]) >= 0 && w.index(l[1]) >= 0 {
			f.Cut = append(f.Cut, rig.CutOff("", []*rig.Place{w.place(l[0])}, []*rig.Place{w.place(l[1])}).Cut...)
		}
	}

	w.note(f.Text)
	w.rig.Begin(f)
	return f
}

func (w *world) leader() *rig.Process {
	for _, p := range w.rig.Living() {
		if c := p.Cluster(); c != nil && c.Leads() {
			return p
		}
	}

	w.t.Fatal("the cluster has no leader")
	return nil
}

// start starts the nodes that are not joining, the oldest first.
func (w *world) start() {
	ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Minute)
	defer cancel()
	for _, n := range slices.DeleteFunc(w.byAge(), node.joining) {
		w.place(n.name).Want(true, 0)
		if err := w.rig.Live(ctx); err != nil {
			w.t.Fatal(err)
		}
		w.place(n.name).Want(true, time.Hour)
	}

	time.Sleep(15 * time.Second) // for the voters and shards to settle
}

// admit starts a node and isolates it as soon as the leader lists it, so that it remains Joining.
func (w *world) admit(name string) *rig.Fault {
	leader := w.leader().Cluster()
	before := len(leader.View().Members)
	w.place(name).Want(true, 0)
	for began := time.Now(); len(leader.View().Members) == before && time.Since(began) < time.Second; {
		time.Sleep(50 * time.Microsecond)
	}

	w.place(name).Want(true, time.Hour)
	return w.cut(between([]string{name}, w.except(name)))
}

// run starts the cluster, injects the fault and waits for the outcome.
func (w *world) run() (o outcome) {
	w.start()
	var faults []*rig.Fault
	for _, n := range w.nodes {
		if n.joining() {
			faults = append(faults, w.admit(n.name))
		}
	}

	leader := w.leader()
	o.leader = w.name(leader)
	voters, _ := leader.Cluster().Voters()
	for _, n := range w.nodes {
		p := w.place(n.name).Now()
		if p != nil && slices.Contains(voters, p.ID) {
			o.voters = append(o.voters, n.name)
		}
		if n.status == "Leaving" {
			if err := p.Cluster().Leave(w.t.Context()); err != nil {
				w.t.Fatal(err)
			}
		}
	}

	for _, m := range leader.Cluster().View().Members {
		if m.Status != member.Up {
			w.note(fmt.Sprint(m.ID, " is ", m.Status))
		}
	}

	for _, name := range w.noLease {
		w.rig.Begin(rig.StoreDown(w.place(name)))
	}

	for _, ph := range w.phases {
		next := w.cut(ph.cut)
		for _, f := range faults {
			w.rig.End(f)
		}
		faults = []*rig.Fault{next}
		w.watch(ph.lasts)
	}

	return w.awaitOutcome(o)
}

// awaitOutcome waits until no further node stops, and adds the survivors to o.
func (w *world) awaitOutcome(o outcome) outcome {
	for began := time.Now(); time.Since(began) < watchFor && w.undecided(); {
		w.watch(time.Second)
	}

	w.watch(settleFor)
	o.survivors = w.running()
	o.impaired = slices.DeleteFunc(w.running(), func(name string) bool { return w.serves(w.place(name).Now()) })
	return o
}

// undecided reports whether a running node may still have to stop.
func (w *world) undecided() bool {
	running := w.running()
	return w.hasBrokenLink(running) || len(w.noLease) > 0 || len(w.rig.Serving()) < len(running)
}

// running returns the nodes that have started and have not stopped.
func (w *world) running() []string {
	return slices.DeleteFunc(w.except(), func(name string) bool {
		p := w.place(name).Now()
		return p == nil || p.Dead() || p.Node() == nil
	})
}

// watch checks for the duration d that no two nodes may run the same shard.
func (w *world) watch(d time.Duration) {
	for range d / tick {
		time.Sleep(tick)
		var owners [shards]string
		for _, p := range w.rig.Living() {
			if p.Cluster() == nil || !p.Cluster().SessionValid() {
				continue
			}
			rows, _ := p.Cluster().Shards("counter")
			for i, row := range rows {
				if row.State != placement.Running || row.Owner != p.ID {
					continue
				}
				if owners[i] != "" {
					w.t.Fatalf("%s and %s both run shard %d", owners[i], w.name(p), i)
				}
				owners[i] = w.name(p)
			}
		}
	}
}

// serves reports whether a node can call entities in all shards.
func (w *world) serves(p *rig.Process) bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
	defer cancel()
	for id := range 5 * shards {
		if _, err := w.touch.Ask(ctx, p.Node(), strconv.Itoa(id), 0); err != nil {
			return false
		}
	}
	return true
}
