package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/raftnet"
	"github.com/holdfast-go/holdfast/internal/cluster/internal/replica"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// instance is this node's raft server in one generation, with its connections and goroutines. A
// node has at most one at a time, and never starts a second one in the same generation.
type instance struct {
	generation uint64
	raft       *raft.Raft
	transport  *raftnet.Transport
	logs       *raft.InmemStore
	snapshots  *raftnet.Snapshots

	// genState is shared by the state machines of the session and the leader. The replica's lock
	// guards it.
	genState *protocol.Generation

	cancel     context.CancelFunc
	tasks      sync.WaitGroup
	lastParsed atomic.Pointer[parsedServers] // cache of latestConfiguration
}

// startOptions configures the start of an instance.
type startOptions struct {
	generation uint64
	// first makes this server the first and only voter. Otherwise a leader adds it.
	first bool
	// recovered is the table of the previous generation, nil for a new cluster.
	recovered *table.Snapshot
	// floor is the time after which the previous generation confirmed no session.
	floor time.Time
	// held means that sessions of earlier generations may still be valid, see
	// table.Open.
	held bool
	// id is the cluster's id, for a node that has none yet.
	id string
	// absent lists the members of recovered that are known to be silent.
	absent []member.NodeID
	// claimed is when this node first sent its claim of the generation. It is zero if another
	// node claimed it, or if the time is unknown.
	claimed time.Time
	// lock is the name of the store lock that this process holds if it is the only
	// member. See Witness.
	lock string
}

// instance returns this node's Raft server. It is nil before the node joins a
// cluster and after it retires from its generation.
func (c *Cluster) instance() *instance { return c.current.Load() }

// raftNode returns the raft library's server, or nil when there is none.
func (c *Cluster) raftNode() *raft.Raft {
	if in := c.instance(); in != nil {
		return in.raft
	}
	return nil
}

// startInstance makes this node a raft server of a generation. The caller holds c.generationMu and has
// stopped the previous server.
func (c *Cluster) startInstance(opts startOptions) error {
	running := c.runContext()
	if running == nil {
		return ErrNotRunning
	}
	if have := c.generation.Load(); c.instance() != nil || have >= opts.generation {
		return fmt.Errorf("cluster: this node belongs to generation %d already", have)
	}

	in := &instance{
		generation: opts.generation,
		logs:       raft.NewInmemStore(), snapshots: new(raftnet.Snapshots),
		genState: &protocol.Generation{Number: opts.generation, Floor: opts.floor, Absent: opts.absent, Lasts: c.leaseDuration(), Lock: opts.lock},
	}
	switch {
	case opts.recovered != nil:
		in.genState.First = table.Recover{Generation: opts.generation, Table: *opts.recovered, Held: opts.held}
	case opts.first:
		in.genState.First = table.Form{Generation: opts.generation, Settings: c.settings(), Types: c.cfg.Types, Roles: c.cfg.Roles, Member: c.joiningMember(), Held: opts.held}
	}
	if !opts.claimed.IsZero() {
		in.genState.Lease.Touched(opts.claimed, in.genState.Lasts)
	}

	// From here on, messages of the previous generation are ignored.
	c.transport.SetGeneration(opts.generation)
	c.session.begin(c, nil)
	c.replica.Begin(opts.generation)

	notify := make(chan bool, 16)
	ctx, cancel := context.WithCancel(running)
	in.cancel = cancel
	in.transport = c.streams.NewTransport(ctx, opts.generation, c.renewIfCatchingUp, c.onContact, c.log)
	var err error
	config := raftnet.Config(c.self.ID, c.cfg.Timing.Heartbeat, c.cfg.Timing.LeaderLease, notify, c.log)
	in.raft, err = raft.NewRaft(config, c.replica.FSM(opts.generation), in.logs, in.logs, in.snapshots, in.transport)
	if err != nil {
		cancel()
		return errors.Join(fmt.Errorf("cluster: start raft: %w", err), in.transport.Close())
	}

	in.transport.SetServer(in.raft)
	if opts.first {
		servers := []raft.Server{{ID: raft.ServerID(c.self.ID), Address: raftnet.Address(c.self)}}
		if err := in.raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
			cancel()
			return errors.Join(fmt.Errorf("cluster: bootstrap raft: %w", err), in.raft.Shutdown().Error(), in.transport.Close())
		}
	}

	c.adoptClusterID(ctx, opts.id)
	c.current.Store(in)
	c.generation.Store(opts.generation)

	seen := make(chan raft.Observation, 64)
	in.raft.RegisterObserver(raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))

	for _, run := range []func(context.Context){
		in.transport.Run,
		func(ctx context.Context) { c.followLeader(ctx, in.raft, seen) },
		func(ctx context.Context) { c.lead(ctx, in, notify) },
		c.session.begin(c, in).run,
	} {
		in.tasks.Go(func() { run(ctx) })
	}
	return nil
}

// shutdown waits for the server's goroutines and then stops the server. The order
// matters: a running Raft server resolves every commit by the time the leader's
// lease expires, but a stopping one may not, which would block the waiting
// goroutine forever.
func (in *instance) shutdown() error {
	in.tasks.Wait()
	err := in.raft.Shutdown().Error()
	in.transport.CloseStreams()
	return errors.Join(err, in.transport.Close())
}

// isolate permanently disconnects the server from its generation. After it
// returns, the server sends and receives nothing and confirms no sessions.
func (in *instance) isolate() error {
	in.transport.StopConfirming()
	in.cancel()
	return in.transport.Disconnect()
}

// lastHeard returns when this server last heard a leader of an earlier term, or confirmed a
// session as such a leader. The server must have left those terms or be isolated.
func (in *instance) lastHeard(term uint64) wire.FloorReply {
	last := in.transport.HeardBefore(term)
	if last.IsZero() {
		return wire.FloorReply{OK: true}
	}
	return wire.FloorReply{OK: true, Heard: true, Age: time.Since(last)}
}

// logPosition returns how up to date the server's log is.
func (in *instance) logPosition(applied uint64) generation.Log {
	l := generation.Log{Index: in.raft.LastIndex(), Applied: applied}
	var last raft.Log
	if err := in.logs.GetLog(l.Index, &last); err == nil {
		l.Term = last.Term
		return l
	}
	// The log ends with a snapshot.
	if snaps, err := in.snapshots.List(); err == nil && len(snaps) > 0 {
		l.Term = snaps[0].Term
	}
	return l
}

// servers returns raft's latest configuration, committed or not.
func (in *instance) servers() ([]voters.Server, error) {
	p, err := in.latestConfiguration()
	return p.servers, err
}

// parsedServers is the cached result of latestConfiguration, which many steps need.
type parsedServers struct {
	from    []raft.Server // raft's own form, by which a change is noticed
	servers []voters.Server
	voters  []member.Node
}

// latestConfiguration returns the servers of raft's latest configuration.
func (in *instance) latestConfiguration() (*parsedServers, error) {
	f := in.raft.GetConfiguration() // does not block
	if err := f.Error(); err != nil {
		return &parsedServers{}, fmt.Errorf("cluster: raft configuration: %w", err)
	}
	all := f.Configuration().Servers // raft replaces this slice and never changes it
	if last := in.lastParsed.Load(); last != nil && len(all) > 0 && len(last.from) == len(all) && &last.from[0] == &all[0] {
		return last, nil
	}
	servers, err := serversOf(f.Configuration())
	if err != nil {
		return &parsedServers{}, err
	}
	p := &parsedServers{all, slices.Clip(servers), slices.Clip(protocol.Voting(servers))}
	in.lastParsed.Store(p)
	return p, nil
}

// serversOf converts a raft configuration.
func serversOf(c raft.Configuration) ([]voters.Server, error) {
	var out []voters.Server
	for _, s := range c.Servers {
		n, err := raftnet.ParseAddress(s.Address)
		if err != nil {
			return nil, err
		}
		out = append(out, voters.Server{Node: n, Voter: s.Suffrage == raft.Voter})
	}
	return out, nil
}

// configurationAt returns the latest configuration up to an index in the log, and the index of that
// configuration. Raft has no function for it.
func (in *instance) configurationAt(last uint64) ([]voters.Server, uint64, error) {
	first, err := in.logs.FirstIndex()
	if err != nil {
		return nil, 0, fmt.Errorf("cluster: raft configuration: %w", err)
	}
	for i := last; i >= max(first, 1); i-- {
		var entry raft.Log
		if err := in.logs.GetLog(i, &entry); err == nil && entry.Type == raft.LogConfiguration {
			servers, err := serversOf(raft.DecodeConfiguration(entry.Data))
			return servers, i, err
		}
	}

	snaps, err := in.snapshots.List()
	if err != nil || len(snaps) == 0 {
		return nil, 0, errors.Join(errors.New("cluster: the log has no configuration"), err)
	}
	servers, err := serversOf(snaps[0].Configuration)
	return servers, snaps[0].ConfigurationIndex, err
}

// voters returns the voting servers, none when the configuration is unknown.
func (in *instance) voters() []member.Node {
	p, _ := in.latestConfiguration()
	return p.voters
}

// rebuildTable returns the table with the whole log applied, including entries that may not be
// committed. That is safe because each command validates itself, so an uncommitted one is like a
// new proposal.
func (in *instance) rebuildTable(r *replica.Replica) (table.Snapshot, error) {
	var t *table.Table
	var err error
	r.Read(func(have *table.Table) { t, err = table.FromSnapshot(have.Snapshot()) })
	if err != nil {
		return table.Snapshot{}, err
	}

	for i := t.Index + 1; i <= in.raft.LastIndex(); i++ {
		var entry raft.Log
		if err := in.logs.GetLog(i, &entry); err != nil {
			return table.Snapshot{}, fmt.Errorf("cluster: rebuild the table: log entry %d: %w", i, err)
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		replica.Replay(t, i, entry.Data)
	}
	return t.Snapshot(), nil
}
