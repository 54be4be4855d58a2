package inmemory

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

// An entity loses its state only for a valid reason, and each sender's calls run in order. With HandoffTransfer
// and without a failure, the clients get the same results as from a single node.
func TestSimulation(t *testing.T) {
	slowtest.Skip(t)
	simulate(t, 3)
}

func simulate(t *testing.T, runs uint64) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	first := fromEnvironment(t, "SEED", 1)
	for i := range fromEnvironment(t, "RUNS", runs) {
		p := generate(first + i)
		t.Run(fmt.Sprint("SEED=", p.seed), func(t *testing.T) {
			t.Logf("%+v", p)
			got := run(t, p, 3)
			if p.handoff != sharding.HandoffTransfer || slices.ContainsFunc(p.phases, isFailure) {
				return
			}
			for i, want := range run(t, p, 1) {
				if !slices.EqualFunc(got[i].results, want.results, func(got, want string) bool { return got == want || got == droppedReply }) {
					t.Errorf("wrong results: %s got %q, want %q as on one node", want.id, got[i].results, want.results)
				}
			}
		})
	}
}

func fromEnvironment(t *testing.T, name string, fallback uint64) uint64 {
	if os.Getenv(name) == "" {
		return fallback
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// world is a cluster that runs a program.
type world struct {
	program

	t      *testing.T
	rig    *rig.Rig
	oracle *oracle
	// releases are the two versions. New nodes run the first one.
	releases [2]*release

	mu    sync.Mutex // also guards releases
	rnd   *rand.Rand
	nodes map[*rig.Process]*node
}

type node struct {
	*rig.Process
	*release

	// requests counts the clients that use the node. Its shutdown waits for them, as for HTTP requests.
	requests atomic.Int32
	drains   bool
}

// run runs a program and returns its clients. A single node runs it without any change to the cluster.
func run(t *testing.T, p program, nodes int) (clients []*client) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{program: p, t: t, oracle: newOracle(t, p), rnd: rand.New(rand.NewPCG(p.seed, 1)), nodes: map[*rig.Process]*node{}}
		w.releases = [2]*release{newRelease[struct{}]("1.0.0", p, w.oracle), newRelease[struct{ Added int }]("2.0.0", p, w.oracle)}
		w.rig = rig.New(rig.Config{Seed: p.seed, Nodes: nodes, Spares: 3, Node: w.configure})
		defer func() {
			w.rig.Close()
			time.Sleep(time.Minute) // for handlers that are still running
		}()

		w.settle()
		time.Sleep(5 * time.Second) // for the first rebalance
		for i := range uint64(16) {
			clients = append(clients, &client{w: w, id: fmt.Sprint("thing-", i), large: i == 0 && p.seed%3 == 0, rnd: rand.New(rand.NewPCG(p.seed, 2+i))})
			clients[i].act("resize")
		}

		for _, phase := range p.phases {
			w.runPhase(phase, clients, nodes > 1)
		}
		counted := map[string]uint64{}
		for _, s := range w.stats() {
			for reason, n := range s.StatesLost {
				counted[reason] += n
			}
		}
		w.oracle.checkCounts(counted)
	})
	return clients
}

// settleTime is enough for the timers to fire and for the shards to be rebalanced.
const settleTime = 10 * time.Second

func (w *world) runPhase(phase string, clients []*client, changes bool) {
	w.oracle.begin(phase)
	lostTells := w.lostTells()
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() {
			if i == 1 && c.rnd.IntN(6) == 0 {
				c.act("backlog")
			}
			if i%4 == 2 {
				c.act("slow backlog")
			}

			for range c.rnd.IntN(8) {
				c.act(w.mix[c.rnd.IntN(len(w.mix))])
				time.Sleep(time.Duration(c.rnd.IntN(1500)) * time.Millisecond)
			}
		})
	}

	if changes {
		time.Sleep(time.Duration(w.draw(1000)) * time.Millisecond)
		w.change(phase)
		w.settle()
	}

	wg.Wait()
	time.Sleep(settleTime)
	n := w.acquire()
	defer n.requests.Add(-1)
	if _, err := n.command.Ask(n.Life(), n.Node(), "shared", request{Op: "add"}); err != nil {
		w.t.Errorf("failed call: %v", err)
	}

	for _, c := range clients {
		c.act("add")
	}
	w.oracle.end(w.lostTells() - lostTells)
}

// change changes the cluster, which has three nodes before and afterwards.
func (w *world) change(phase string) {
	old := w.rig.Serving()
	leader := old[slices.IndexFunc(old, func(p *rig.Process) bool { return p.Cluster().Leads() })]
	switch phase {
	case "skew":
		w.skew()
	case "scale":
		w.addNodes(2)
		all := w.rig.Serving()
		first := w.draw(len(all))
		w.removeNodes(all[first], all[(first+1)%len(all)])
	case "surge":
		w.switchRelease()
		w.addNodes(3)
		w.removeNodes(old...)
	case "update":
		w.switchRelease()
		w.replace(old...)
	case "rollback":
		w.switchRelease()
		w.replace(old[:2]...)
		w.switchRelease()
		w.replace(old[0].Place.Now(), old[1].Place.Now())
	case "stop leader":
		w.replace(leader)
	case "kill leader":
		w.oracle.expectFailure(leader, true)
		w.rig.Kill(leader, true, time.Second)
	case "pair":
		w.failOneOfTwo(old)
	case "crash loop":
		w.failRepeatedly(old[w.draw(len(old))].Place, true)
	case "stalls":
		// A stalled leader could also cost the other nodes their sessions, if the election is slow.
		followers := slices.DeleteFunc(old, func(p *rig.Process) bool { return p == leader })
		w.failRepeatedly(followers[w.draw(len(followers))].Place, false)
	}
}

// failRepeatedly kills or stalls the node at one place, and checks that it loses the same shards each time.
func (w *world) failRepeatedly(place *rig.Place, kill bool) {
	lost, share := map[int]bool{}, 0
	for range 3 {
		p := place.Now()
		rows, _ := p.Cluster().Shards("thing")
		for shard, row := range rows {
			if row.Owner == p.ID {
				lost[shard] = true
			}
		}

		share = max(share, p.Node().Running())

		w.oracle.expectFailure(p, kill)
		if kill {
			w.rig.Kill(p, true, time.Second)
		} else {
			stall := time.Duration(3500+w.draw(2000)) * time.Millisecond // longer than a session
			w.rig.For(rig.Pause(p), stall)
			time.Sleep(stall)
		}

		w.settle()
		w.oracle.endStall()
		time.Sleep(settleTime)
	}

	// Rounding may exchange one shard with each of the other two nodes.
	if len(lost) > share+2 {
		w.t.Errorf("drained cluster: a node with at most %d shards has lost %d different ones", share, len(lost))
	}
}

// skew loads a few entities of one node for longer than a shard is protected after a move.
func (w *world) skew() {
	n := w.acquire()
	defer n.requests.Add(-1)
	var hot []string
	for i := 0; len(hot) < 4; i++ {
		if id := fmt.Sprint("hot-", i); n.Node().Owner("thing", id) == n.ID {
			hot = append(hot, id)
		}
	}

	for range 130 {
		for i := range 60 {
			if _, err := n.query.Ask(n.Life(), n.Node(), hot[i%len(hot)], request{}); err != nil {
				w.t.Errorf("failed call: %v", err)
			}
		}
		time.Sleep(time.Second)
	}
}

func (w *world) addNodes(n int) {
	for _, at := range w.rig.Places() {
		if at.Now() == nil && n > 0 {
			at.Want(true, 0)
			n--
		}
	}
	w.settle()
	time.Sleep(time.Duration(w.draw(3000)) * time.Millisecond)
}

// removeNodes stops nodes almost simultaneously, so that shards may be on their way to a node that leaves.
func (w *world) removeNodes(nodes ...*rig.Process) {
	for _, p := range nodes {
		p.Place.Want(false, 0)
		w.leave(p)
		time.Sleep(time.Duration(w.draw(1<<w.draw(18))) * time.Microsecond)
	}
}

func (w *world) replace(nodes ...*rig.Process) {
	for _, p := range nodes {
		w.leave(p)
		w.settle()
	}
}

func (w *world) leave(p *rig.Process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p.Leave()
}

func (w *world) settle() {
	ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Minute)
	defer cancel()
	if err := w.rig.Live(ctx); err != nil {
		w.t.Error(err)
	}
}

func (w *world) switchRelease() {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.Reverse(w.releases[:])
}

func (w *world) draw(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rnd.IntN(n)
}

func (w *world) configure(p *rig.Process) holdfast.Config {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.releases[0]
	w.nodes[p] = &node{Process: p, release: r}
	cfg := holdfast.Config{Cluster: "test", AppVersion: r.version, Entities: []sharding.Entity{r.entity}, Logger: slog.New(slog.DiscardHandler)}
	cfg.Observe.NoMetrics = true
	if os.Getenv("RUNS") == "1" {
		cfg.Logger = slog.New(slog.NewTextHandler(w.t.Output(), nil))
	}
	return cfg
}

// acquire returns a ready node. The caller must decrement its requests.
func (w *world) acquire() *node {
	for {
		if n := w.tryAcquire(); n != nil {
			return n
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (w *world) tryAcquire() *node {
	w.mu.Lock()
	defer w.mu.Unlock()
	ready := w.rig.Serving()
	if len(ready) == 0 {
		return nil
	}
	n := w.nodes[ready[w.rnd.IntN(len(ready))]]
	n.requests.Add(1)
	if !n.drains {
		n.drains = true
		if _, err := n.Node().CoordinatedShutdown().AddTask(coordinatedshutdown.BeforeServiceUnbind, "clients", 0, n.drain); err != nil {
			w.t.Error(err)
		}
	}
	return n
}

func (n *node) drain(ctx context.Context) error {
	for n.requests.Load() > 0 && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

// stats returns the statistics of all current and former nodes.
func (w *world) stats() (all []sharding.TypeStats) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p := range w.nodes {
		if p.Node() != nil {
			all = append(all, p.Node().Stats()["thing"])
		}
	}
	return all
}

func (w *world) lostTells() (n uint64) {
	for _, s := range w.stats() {
		n += s.LostTells
	}
	return n
}
