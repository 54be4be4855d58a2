package sim

import (
	"context"
	"fmt"
	"sync"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// process is a node from its start to its end.
type process struct {
	*rig.Process

	w        *world
	self     member.Node
	follower *follower
}

// isDead reports whether the process can no longer have any effect.
func (p *process) isDead() bool { return p.Process != nil && p.Dead() }

// isGone reports whether callers should no longer use this process.
func (p *process) isGone() bool { return p.isDead() || p.Node() == nil }

// attachOracle connects the membership and the entities of a process to the oracle.
func (w *world) attachOracle(r *rig.Process, e *environment.Dependencies) {
	p := &process{Process: r, w: w, self: member.Node{ID: r.ID, Addr: r.Place.Host()}}
	p.follower = &follower{p: p, members: map[member.NodeID]member.Member{}}
	keep := e.Cluster
	e.Cluster = func(c *cluster.Cluster) {
		c.Observe(p.follower)
		keep(c)
		w.oracle.count(&w.oracle.stats.Starts)
		w.mu.Lock()
		w.procs = append(w.procs, p)
		w.mu.Unlock()
	}
	e.Entity = func(e sharding.Entity) sharding.Entity { return watch(e, p) }
}

// store is the shared journal. It reports its writes and reads to the oracle in order.
type store struct {
	*memory.Store

	oracle *oracle
	mu     sync.Mutex
}

// Append implements journal.Streams.
func (s *store) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.Store.Append(ctx, batch)
	for i := range batch {
		s.oracle.onAppended(activationOf(ctx), &batch[i], out[i])
	}
	return out
}

// Read implements journal.Streams.
func (s *store) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.oracle.onLoaded(activationOf(ctx), st)
	return s.Store.Read(ctx, st, after, limit)
}

// String names the process in reports.
func (p *process) String() string { return fmt.Sprintf("%s at %s", p.self.ID, p.self.Addr) }
