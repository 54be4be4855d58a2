package rig

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
)

// startBudget is how long a process tries to get into a cluster.
const startBudget = 90 * time.Second

// StartFailed is part of the note about a process that has failed to start.
const StartFailed = "does not start"

// Process is one start of a node.
type Process struct {
	// Place where it runs, and the number of its start there, from 1.
	Place *Place
	Start int
	// ID of the node.
	ID member.NodeID
	// Types are the names of the entity types that the node has.
	Types []string

	rig        *Rig
	host       *memnet.Host
	membership atomic.Pointer[cluster.Cluster]
	node       atomic.Pointer[holdfast.Node]
	// life ends when the process is killed.
	life   context.Context //nolint:containedctx // it is the life of a process
	kill   context.CancelFunc
	ask    sync.Once
	leave  chan struct{} // closed when it is asked to leave
	over   atomic.Bool
	killed atomic.Bool
	rnd    *rand.Rand // of its store, guarded by mu
	mu     sync.Mutex
	thawed chan struct{} // non-nil while paused; closed at the end of that
}

func (r *Rig) newProcess(at *Place) *Process {
	at.starts++
	p := &Process{
		Place: at, Start: at.starts, ID: member.NodeID(fmt.Sprintf("node-%d.%d", at.Index, at.starts)), rig: r, leave: make(chan struct{}), host: memnet.NewHost(r.Net),
		rnd: rand.New(rand.NewPCG(r.cfg.Seed, uint64(at.Index)<<32|uint64(at.starts)<<8|2)),
	}
	p.life, p.kill = context.WithCancel(context.Background())
	r.mu.Lock()
	r.procs = append(r.procs, p)
	r.mu.Unlock()
	return p
}

// String names the process as people do.
func (p *Process) String() string {
	if c := p.Cluster(); c != nil && c.Leads() {
		return fmt.Sprintf("node %d (leader)", p.Place.Index)
	}
	return fmt.Sprintf("node %d", p.Place.Index)
}

// Node returns the node once it is ready, nil before.
func (p *Process) Node() *holdfast.Node { return p.node.Load() }

// Cluster returns the node's membership, nil before the node has been made.
func (p *Process) Cluster() *cluster.Cluster { return p.membership.Load() }

// Dead reports whether the process has ended or was killed.
func (p *Process) Dead() bool { return p.over.Load() || p.isGone() }

// isGone reports whether the process has been killed or has exited, so that it cannot use the store.
func (p *Process) isGone() bool { return p.killed.Load() || p.life.Err() != nil }

// Life ends when the process is killed.
func (p *Process) Life() context.Context { return p.life }

func (p *Process) isLeaving() bool {
	select {
	case <-p.leave:
		return true
	default:
		return false
	}
}

// Generation that the node's transport names.
func (p *Process) Generation() uint64 { return p.host.Node.Generation() }

// Kill ends the process as SIGKILL does.
func (p *Process) Kill() {
	if p.life.Err() != nil {
		return
	}
	// Cancellation starts a shutdown, whose messages must not reach the network.
	p.killed.Store(true)
	p.rig.Net.Kill(member.Node{ID: p.ID, Addr: p.Place.addr()})
	p.kill()
	p.resume()
}

// Leave asks the process to shut down in order, as SIGTERM does.
func (p *Process) Leave() { p.ask.Do(func() { close(p.leave) }) }

// pause makes the process stand still, as far as network and store can tell.
func (p *Process) pause() {
	p.rig.Net.Hang(member.Node{ID: p.ID, Addr: p.Place.addr()})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.thawed == nil && p.life.Err() == nil {
		p.thawed = make(chan struct{})
	}
}

func (p *Process) resume() {
	p.rig.Net.Resume(member.Node{ID: p.ID, Addr: p.Place.addr()})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.thawed != nil {
		close(p.thawed)
		p.thawed = nil
	}
}

// AwaitThaw returns at once unless the process is paused.
func (p *Process) AwaitThaw() {
	p.mu.Lock()
	thawed := p.thawed
	p.mu.Unlock()
	if thawed != nil {
		<-thawed
	}
}

// Thawed is AwaitThaw until ctx ends, whose error it returns then.
func (p *Process) Thawed(ctx context.Context) error {
	p.mu.Lock()
	thawed := p.thawed
	p.mu.Unlock()
	if thawed == nil {
		return nil
	}
	select {
	case <-thawed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run returns when another process may be started at the place.
func (p *Process) run() {
	ended := make(chan struct{})
	p.rig.tasks.Go(func() {
		defer close(ended)
		defer p.kill()
		defer p.over.Store(true)
		p.runLifecycle()
	})
	select {
	case <-ended:
	case <-p.life.Done():
	case <-p.rig.stop:
		p.Kill()
	}
}

// runLifecycle runs the process from start to exit, including the cleanup after a kill, which has no observable effect.
func (p *Process) runLifecycle() {
	cfg, edges, err := p.configure()
	if err != nil {
		p.rig.note("%s %s: %v", p, StartFailed, err)
		return
	}

	ctx, cancel := context.WithTimeout(environment.With(p.life, edges), startBudget)
	node, err := holdfast.Start(ctx, cfg)
	cancel()
	if err != nil {
		if p.life.Err() == nil {
			p.rig.note("%s %s: %v", p, StartFailed, err)
		}
		if e, ok := errors.AsType[*holdfast.StartError](err); ok && e.Step == "configuration" && p.rig.cfg.OnInvalid != nil {
			p.rig.cfg.OnInvalid(err)
		}
		return
	}

	p.node.Store(node)
	p.rig.note("%s is ready", p)
	select {
	case <-node.Done():
		if p.life.Err() == nil {
			p.rig.note("%s has stopped: %v", p, node.Err())
		}
		return
	case <-p.leave:
		began := time.Now()
		err := node.Shutdown(p.life)
		if p.life.Err() == nil {
			p.rig.note("%s has shut down after %v%s", p, time.Since(began).Round(time.Millisecond), because(err))
			return
		}
	case <-p.life.Done():
	}

	// A killed process does nothing in order. Its goroutines must end all the same.
	hurry, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	_ = node.Shutdown(hurry)
}

func because(err error) string {
	if err == nil {
		return ""
	}
	return ": " + err.Error()
}

// configure gives the process its place in the world.
func (p *Process) configure() (holdfast.Config, environment.Dependencies, error) {
	r, host := p.rig, p.Place.host
	cfg := r.cfg.Node(p)
	cfg.Host, cfg.Discovery = host, r
	if r.cfg.Discovery != nil {
		cfg.Discovery = r.cfg.Discovery(p)
	}
	if r.cfg.Nodes == 1 && cfg.Bootstrap.RequiredContactPoints == 0 {
		cfg.Bootstrap.RequiredContactPoints = 1
	}
	if cfg.Journal == nil && !r.cfg.NoStore {
		cfg.Journal = &store{Journal: r.Store, p: p}
	}

	for _, e := range cfg.Entities {
		if e == nil || e.Definition() == nil {
			return cfg, environment.Dependencies{}, errors.New("one of the entity types is nil")
		}
		p.Types = append(p.Types, e.Definition().Name)
	}

	edges := p.host.Dependencies()
	edges.ID, edges.Cluster = p.ID, p.membership.Store
	if r.cfg.Dependencies != nil {
		r.cfg.Dependencies(p, &edges)
	}
	return cfg, edges, nil
}
