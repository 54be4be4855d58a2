//go:build scale

package scale

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/ecs"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// latency is the one-way delay between any two nodes.
	latency = 500 * time.Microsecond
)

// lane is a connection that has carried a message.
type lane struct {
	from, to member.NodeID
	class    remote.Class
}

// world is a cluster with its callers and its counts.
type world struct {
	counts

	t        *testing.T
	rig      *rig.Rig
	ecs      *ecsAPI
	rnd      *rand.Rand // used only by the events
	entities []sharding.Entity
	commands []sharding.Method[int, int]
	version  atomic.Int32
	calls    atomic.Int64
	wanted   map[*rig.Place]bool

	stateMu           sync.Mutex
	lanes             map[lane]bool
	generation, index uint64    // of the latest change of the table
	changedAt         time.Time // when it was applied first
	slowest           time.Duration
	disturbedAt       time.Time
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, rnd: rand.New(rand.NewPCG(*seed, 0)), wanted: map[*rig.Place]bool{}, lanes: map[lane]bool{}}
	w.take()
	w.ecs = &ecsAPI{w: w}
	w.version.Store(1)
	for i := range *typeCount {
		w.addType(i)
	}

	w.rig = rig.New(rig.Config{
		Seed: *seed, Spares: 2 * *nodeCount, Store: countedStore{memory.New(), w},
		Node: w.configure, Dependencies: w.instrument, Discovery: w.discovery,
		Note: func(text string) {
			if strings.Contains(text, ": ") { // it has an error
				w.add("node failure", 1, 0)
				t.Logf("%.400s", text)
			}
		},
	})
	w.resetNetwork()
	return w
}

func (w *world) resetNetwork() {
	w.rig.Net.Heal()
	w.rig.Net.Latency(latency)
	w.rig.Net.BreakAfter(8 * time.Second)
}

func (w *world) addType(i int) {
	typ := persistence.NewType(fmt.Sprintf("entity-%03d", i), func(sum, n int) int { return sum + n })
	typ.Shards = *shardCount
	add := persistence.Handle(typ, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	w.entities, w.commands = append(w.entities, typ), append(w.commands, add)

	if i < *reminders {
		persistence.Remind(typ, func(int) []persistence.Reminder { return nil },
			func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) { return nil, nil })
	}
	if i < *reactions {
		w.entities = append(w.entities, projection.React(fmt.Sprint("reaction-", i), typ, projection.FromNow(),
			func(context.Context, sharding.Router, projection.Envelope[int]) error { return nil }))
	}
}

// configure returns the settings of the ECS template.
func (w *world) configure(p *rig.Process) holdfast.Config {
	return holdfast.Config{
		Cluster: "lease", Entities: w.entities, Zone: fmt.Sprint("zone-", p.Place.Index%*zones), AppVersion: strconv.Itoa(int(w.version.Load())),
		Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, StableMargin: 5 * time.Second}, Evidence: evidence{w.ecs, p}, Logger: slog.New(countedLog{w}),
	}
}

func (w *world) discovery(p *rig.Process) discovery.Discovery {
	d, err := ecs.New(p.Life(), ecs.Config{Services: []string{"service"}, Client: w.ecs})
	if err != nil {
		w.t.Error(err)
	}
	return d
}

// instrument runs on the goroutine that starts a node, so all the node's goroutines inherit its label.
func (w *world) instrument(p *rig.Process, e *environment.Dependencies) {
	p.ID = member.NodeID(fmt.Sprintf("%016x%016d.%016d", rand.Uint64(), p.Place.Index, p.Start))
	e.ID = p.ID
	labels := pprof.WithLabels(context.Background(), pprof.Labels("node", string(p.ID)))
	pprof.SetGoroutineLabels(labels)

	plain := *e
	e.Transport = func(c remote.Config) (environment.Transport, error) {
		t, err := plain.Transport(c)
		return countedTransport{t, w, labels}, err
	}
	e.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		w.add("net bootstrap dial", 1, 0)
		return plain.Dial(ctx, network, addr)
	}
	e.Cluster = func(c *cluster.Cluster) {
		plain.Cluster(c)
		c.Observe(&tableWatch{w: w})
	}
}

func (w *world) recordLane(l lane) {
	w.stateMu.Lock()
	defer w.stateMu.Unlock()
	w.lanes[l] = true
}

// recordChange reports whether a change of the table is new.
func (w *world) recordChange(generation, index uint64) bool {
	w.stateMu.Lock()
	defer w.stateMu.Unlock()
	if generation < w.generation || (generation == w.generation && index <= w.index) {
		return false
	}
	w.generation, w.index, w.changedAt = generation, index, time.Now()
	return true
}

func (w *world) lastChange() time.Time {
	w.stateMu.Lock()
	defer w.stateMu.Unlock()
	return w.changedAt
}

// leader returns the leader, or nil.
func (w *world) leader() *rig.Process {
	for _, p := range w.rig.Living() {
		if c := p.Cluster(); c != nil && c.Leads() {
			return p
		}
	}
	return nil
}

// sendCalls sends commands to random entities through random nodes, until ctx is done.
func (w *world) sendCalls(ctx context.Context) {
	var open sync.WaitGroup
	defer open.Wait()
	for rig.Sleep(ctx, time.Second/time.Duration(*callRate)) {
		serving := w.rig.Serving()
		if len(serving) == 0 { // a load balancer without healthy targets uses all of them
			serving = slices.DeleteFunc(w.rig.Living(), func(p *rig.Process) bool { return p.Node() == nil })
		}
		if len(serving) > 0 {
			open.Go(func() { w.call(serving[rand.IntN(len(serving))]) }) //nolint:contextcheck // a call outlives the event
		}
	}
}

func (w *world) call(p *rig.Process) {
	began := time.Now()
	ctx := sharding.CommandID(p.Life(), strconv.FormatInt(w.calls.Add(1), 10))
	_, err := w.commands[rand.IntN(len(w.commands))].Ask(ctx, p.Node(), strconv.Itoa(rand.IntN(5**shardCount)), 1)
	if err != nil && (p.Dead() || sharding.CodeOf(err) == sharding.Stopped) {
		w.add("call ended with its node", 1, 0) // a node waits only for the calls of its HTTP server
		return
	}

	w.add("call sent", 1, 0)
	if err != nil {
		w.add("call failed "+string(sharding.CodeOf(err)), 1, 0)
	}
	if time.Since(began) > time.Second {
		w.add("call slow", 1, 0)
	}
	w.stateMu.Lock()
	defer w.stateMu.Unlock()
	w.slowest = max(w.slowest, time.Since(began))
	if err != nil || time.Since(began) > time.Second {
		w.disturbedAt = time.Now()
	}
}
