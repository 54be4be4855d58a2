package rig

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// Config of a rig. The zero value of a field means its default.
type Config struct {
	// Seed decides the faults.
	Seed uint64
	// Nodes that run from the start. Defaults to 3 if there are no spares.
	Nodes int
	// Spares are places at which further nodes may be wanted.
	Spares int
	// Store is shared by all nodes. Defaults to one in memory.
	Store journal.Journal
	// NoStore runs the nodes without a journal.
	NoStore bool
	// Node returns the configuration of a process. The rig sets addresses, discovery
	// and store. Required.
	Node func(p *Process) holdfast.Config
	// Dependencies changes the dependencies of a process. Optional.
	Dependencies func(p *Process, e *environment.Dependencies)
	// Discovery returns the discovery of a process. Defaults to the rig itself.
	Discovery func(p *Process) discovery.Discovery
	// Note is told what becomes of nodes and faults, a line at a time. Optional.
	Note func(text string)
	// OnInvalid is called if a process fails to start because of its configuration. Optional.
	OnInvalid func(err error)
}

// Rig is a cluster with its network, its store and those who start its processes. It
// must be made, used and closed in one bubble.
type Rig struct {
	// Store is the shared journal itself, without faults.
	Store journal.Journal
	// Net connects the nodes.
	Net *remotetest.Network

	cfg    Config
	places []*Place
	began  time.Time
	// tasks are the goroutines that Close waits for.
	tasks  sync.WaitGroup
	stop   chan struct{}
	faults faults
	client *remotetest.Node

	mu    sync.Mutex
	procs []*Process // those that have not ended
}

// New starts the nodes and returns at once: see Live.
func New(c Config) *Rig {
	if c.Nodes == 0 && c.Spares == 0 {
		c.Nodes = 3
	}
	if c.Store == nil {
		c.Store = memory.New()
	}
	if c.Note == nil {
		c.Note = func(string) {}
	}

	r := &Rig{Store: c.Store, Net: remotetest.NewNetwork(c.Seed), cfg: c, began: time.Now(), stop: make(chan struct{})}
	r.client = r.Net.Client("10.0.255.1:1")
	for i := range c.Nodes + c.Spares {
		r.places = append(r.places, &Place{
			rig: r, Index: i, host: fmt.Sprintf("10.0.%d.%d", i/250, i%250+1), zone: fmt.Sprintf("z%d", i%3), wanted: i < c.Nodes, poke: wait.NewSignal(),
		})
	}

	r.faults = faults{rig: r, rnd: rand.New(rand.NewPCG(c.Seed, 1)), healed: make(chan struct{})}
	r.faults.resetPaths()
	for _, at := range r.places {
		r.tasks.Go(at.supervise)
	}
	return r
}

// Places returns the places of nodes.
func (r *Rig) Places() []*Place { return r.places }

// note tells what happens.
func (r *Rig) note(format string, args ...any) { r.cfg.Note(fmt.Sprintf(format, args...)) }

// Living returns the processes that have not ended.
func (r *Rig) Living() []*Process {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make([]*Process, 0, len(r.procs))
	for _, p := range r.procs {
		if !p.Dead() {
			out = append(out, p)
		}
	}
	r.procs = append(r.procs[:0], out...)
	return out
}

// Serving returns the processes to which a load balancer would send calls.
func (r *Rig) Serving() []*Process {
	var out []*Process
	for _, p := range r.Living() {
		if p.Node() != nil && !p.isLeaving() && p.Cluster().SessionValid() {
			out = append(out, p)
		}
	}
	return out
}

// Discover implements discovery.Discovery: an orchestrator knows where nodes are to run.
func (r *Rig) Discover(ctx context.Context) ([]discovery.Target, error) {
	var out []discovery.Target
	for _, at := range r.places {
		if wanted, _ := at.state(); wanted {
			out = append(out, discovery.Target{Host: at.host, Port: holdfast.DefaultManagementPort, IP: netip.MustParseAddr(at.host)})
		}
	}
	return out, ctx.Err()
}

// Dial connects a client outside of the cluster with a port of a node.
func (r *Rig) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return r.client.Dial(ctx, addr)
}

// Close ends all processes at once and returns when the last goroutine has ended.
func (r *Rig) Close() {
	close(r.stop)
	r.faults.heal()
	r.tasks.Wait()
}

// Sleep waits for d; false means that ctx ended first.
func Sleep(ctx context.Context, d time.Duration) bool { return wait.Sleep(ctx, d) }
