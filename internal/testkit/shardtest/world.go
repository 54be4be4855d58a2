package shardtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/actor"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// World is a cluster: its nodes and their table of shards.
type World struct {
	Net *remotetest.Network
	// Nodes in the order of their start, including those that have ended.
	Nodes []*Node
	// Generation of the cluster. Set it before the first node starts. Defaults to 1.
	Generation uint64
	// ByHand: only the test assigns shards.
	ByHand bool
	// Leader commits the operations of a node that has released shards, see [World.Apply]. By default they
	// are applied, and the shards get new owners.
	Leader func(n *Node, ops []placement.Op) error

	tb       testing.TB
	mu       sync.Mutex
	index    uint64
	assigned int
	members  map[member.NodeID]member.Member
	table    *placement.Table
}

// Node is one node. It implements sharding.Cluster.
type Node struct {
	*sharding.Regions
	// ID of the node.
	ID member.NodeID
	// Transport of the node. Its handlers must be set before it runs, see Setup.
	Transport *remotetest.Node

	// Stops gets the shards that have stopped on this node. If it is full, further ones are dropped.
	Stops chan sharding.ShardStop
	// Lost counts the tells that the node reports as possibly lost.
	Lost atomic.Int64
	// Blink makes one session check fail: the next one if it is 1, the one after that if it is 2, and so on.
	Blink atomic.Int64

	w         *World
	self      member.Node
	session   atomic.Bool
	observers []sharding.TableObserver
	// held has the table changes that the node has not received, while hold is true.
	hold, renewed bool
	held          []table.Delta
	cancel        context.CancelFunc
	done          chan error
	ended         bool
}

// Setup has the options of a node. Each function may be nil.
type Setup struct {
	// Entities that the node hosts.
	Entities []sharding.Entity
	// Configure changes the configuration of its regions.
	Configure func(c *sharding.Config)
	// Before is called before its transport runs.
	Before func(n *Node)
}

// New starts n nodes that host the entities, and assigns all shards.
func New(tb testing.TB, n int, entities ...sharding.Entity) *World {
	tb.Helper()
	w := Empty(tb)
	for range n {
		w.Start(Setup{Entities: entities})
	}
	w.Place()
	return w
}

// Empty returns a world without nodes.
func Empty(tb testing.TB) *World {
	tb.Helper()
	w := &World{Generation: 1, Net: remotetest.NewNetwork(1), tb: tb, index: 1, members: map[member.NodeID]member.Member{}, table: placement.NewTable()}
	tb.Cleanup(func() {
		tb.Helper()
		for _, n := range w.Nodes {
			n.cancel()
		}
		for _, n := range w.Nodes {
			n.wait()
		}
	})
	return w
}

func (n *Node) onShardStopped(_ placement.Key, _ uint64, s sharding.ShardStop) {
	select {
	case n.Stops <- s:
	default:
	}
}

// End stops a node in order, and returns after it has ended.
func (n *Node) End() {
	n.cancel()
	n.wait()
}

func (n *Node) wait() {
	if n.ended {
		return
	}
	n.ended = true
	if err := <-n.done; err != nil {
		n.w.tb.Errorf("Run of %s: got %v, want nil", n.ID, err)
	}
}

// Start adds a node. It does not own a shard yet.
func (w *World) Start(s Setup) *Node {
	w.tb.Helper()
	i := len(w.Nodes)
	self := member.Node{ID: member.NodeID(fmt.Sprintf("node-%c", 'a'+i)), Addr: fmt.Sprintf("10.0.0.%d:25520", i+1)}
	actors, err := actor.NewSystem(actor.Config{})
	if err != nil {
		w.tb.Fatal(err)
	}

	n := &Node{w: w, ID: self.ID, self: self, Transport: w.Net.Node(self), cancel: func() {}, done: make(chan error, 1), Stops: make(chan sharding.ShardStop, 1000)}
	n.session.Store(true)
	cfg := sharding.Config{
		Cluster: n, Transport: n.Transport, Actors: actors, Entities: s.Entities, Logger: slog.New(slog.DiscardHandler),
		Events: sharding.Events{ShardStopped: n.onShardStopped, TellLost: func(*sharding.Error) { n.Lost.Add(1) }},
	}
	if s.Configure != nil {
		s.Configure(&cfg)
	}

	for _, e := range s.Entities {
		def := e.Definition().WithDefaults()
		w.mu.Lock()
		if w.table.Shards(def.Name) == nil {
			err = w.table.Register(def.Name, def.Shards)
		}
		w.mu.Unlock()
		if err != nil {
			w.tb.Fatal(err)
		}
	}

	n.ended = true // until it runs
	w.mu.Lock()
	w.Nodes = append(w.Nodes, n)
	w.mu.Unlock()
	w.SetStatus(self, member.Up)
	if n.Regions, err = sharding.NewRegions(cfg); err != nil {
		w.tb.Fatal(err)
	}
	if s.Before != nil {
		s.Before(n)
	}

	n.ended = false
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel

	// The transport outlives the regions, which still send messages while they stop.
	transportCtx, stopTransport := context.WithCancel(context.Background())
	transportDone := make(chan error, 1)
	go func() { transportDone <- n.Transport.Run(transportCtx) }()
	go func() {
		err := n.Run(ctx)
		stopTransport()
		err = errors.Join(err, <-transportDone)
		n.done <- errors.Join(err, actors.Shutdown(context.WithoutCancel(ctx)))
	}()
	return n
}

// Self implements sharding.Cluster.
func (n *Node) Self() member.Node { return n.self }

// SessionValid implements sharding.Cluster.
func (n *Node) SessionValid() bool {
	if n.Blink.Load() > 0 && n.Blink.Add(-1) == 0 {
		return false
	}
	return n.session.Load()
}

// SetSession starts or ends the node's session, without telling other nodes.
func (n *Node) SetSession(valid bool) { n.session.Store(valid) }

// Observe implements sharding.Cluster.
func (n *Node) Observe(o sharding.TableObserver) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.observers = append(n.observers, o)
	o.TableReset(n.w.view())
}

func (n *Node) reset() {
	for _, o := range n.observers {
		o.TableReset(n.w.view())
	}
}

func (n *Node) notifyTableChanged(d table.Delta) {
	for _, o := range n.observers {
		o.TableChanged(d)
	}
}

func (w *World) view() sharding.TableView {
	return sharding.TableView{Generation: w.Generation, Index: w.index, Shards: w.table.Rows(), Members: slices.Collect(maps.Values(w.members))}
}

// Show sends the whole table to nodes, like a leader that does not know their state.
func (w *World) Show(nodes ...*Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range nodes {
		if !n.hold && w.members[n.ID].Status != member.Down {
			n.reset()
		}
	}
}

// NextGeneration starts another generation with a new log. shown is called after each node has got the table.
func (w *World) NextGeneration(shown func()) {
	w.mu.Lock()
	w.Generation++
	w.index = 1
	w.table.Restamp(w.index)
	w.mu.Unlock()
	for _, n := range w.Nodes {
		w.Show(n)
		shown()
	}
}

// Hold delays table changes for a node until LetSee.
func (w *World) Hold(n *Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n.hold = true
}

// Skip sends a node the present table, without the single changes since Hold.
func (w *World) Skip(n *Node) {
	w.mu.Lock()
	n.hold, n.held = false, nil
	w.mu.Unlock()
	w.Show(n)
}

// LetSee sends a node the delayed changes.
func (w *World) LetSee(n *Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n.hold = false
	for _, d := range n.held {
		n.notifyTableChanged(d)
	}
	n.held = nil
	if n.renewed {
		n.renewed = false
		n.session.Store(true)
	}
}

// Renew starts the node's session again, but not before the node has received all delayed changes.
func (w *World) Renew(n *Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n.hold {
		n.renewed = true
	} else {
		n.session.Store(true)
	}
}

// Entities returns the number of entities of a type in memory, on all running nodes.
func (w *World) Entities(entityType string) int {
	sum := 0
	for _, n := range w.Nodes {
		if !n.ended && n.session.Load() {
			sum += n.Stats()[entityType].Entities
		}
	}
	return sum
}

// AwaitPledge implements sharding.Cluster. A world moves shards only after a session has expired, so no pledge is needed.
func (*Node) AwaitPledge() {}

// Overlap implements sharding.Cluster.
func (*Node) Overlap() time.Duration { return 0 }

// Released implements sharding.Cluster. The shard moves to its intended node, or else to the one with the
// fewest.
func (n *Node) Released(_ context.Context, ops []placement.Op) error {
	if n.w.Leader != nil {
		return n.w.Leader(n, ops)
	}
	n.w.Apply(ops...)
	n.w.Place()
	return nil
}

func (w *World) changeTable(f func() table.Delta) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index++
	d := f()
	d.Index = w.index
	for _, n := range w.Nodes {
		if n.hold {
			n.held = append(n.held, d)
		} else {
			n.notifyTableChanged(d)
		}
	}
}

// Apply commits operations like a leader.
func (w *World) Apply(ops ...placement.Op) {
	w.changeTable(func() table.Delta {
		for _, op := range ops {
			if op.Kind == placement.Assign {
				w.assigned++
			}
		}
		return table.Delta{Shards: w.table.Apply(w.index, ops, func(id member.NodeID) bool {
			s := w.members[id].Status
			return s == member.Up || s == member.Leaving
		})}
	})
}

// Assigned returns the number of assignments so far.
func (w *World) Assigned() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.assigned
}

// Read calls f with the input of a leader's planning. f must not use the table after it has returned.
func (w *World) Read(f func(in placement.Input)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(placement.Input{Table: w.table, Members: slices.Collect(maps.Values(w.members))})
}

// Place assigns each shard without an owner: to the node to which it was moving, or else to the one with the
// fewest shards.
func (w *World) Place() {
	if w.ByHand {
		return
	}
	w.mu.Lock()
	counts := map[member.NodeID]int{}
	var up []member.NodeID
	for _, n := range w.Nodes {
		if w.members[n.ID].Status == member.Up {
			up = append(up, n.ID)
		}
	}

	var ops []placement.Op
	for _, name := range w.table.Types() {
		clear(counts)
		for _, row := range w.table.Shards(name) {
			if row.State != placement.Unassigned {
				counts[row.Owner]++
			}
		}

		for i, row := range w.table.Shards(name) {
			if row.State != placement.Unassigned || len(up) == 0 {
				continue
			}
			to := row.To
			if !slices.Contains(up, to) {
				to = slices.MinFunc(up, func(a, b member.NodeID) int { return counts[a] - counts[b] })
			}
			counts[to]++
			ops = append(ops, placement.Op{Kind: placement.Assign, Key: placement.Key{Type: name, Shard: i}, Node: to})
		}
	}
	w.mu.Unlock()
	if len(ops) > 0 {
		w.Apply(ops...)
	}
}

// Assign makes a node the owner of a shard.
func (w *World) Assign(k placement.Key, to *Node) {
	w.Apply(placement.Op{Kind: placement.Assign, Key: k, Node: to.ID})
}

// Move begins to move a shard.
func (w *World) Move(k placement.Key, to *Node) {
	w.Apply(placement.Op{Kind: placement.BeginMove, Key: k, Node: to.ID, Epoch: w.Row(k).Epoch})
}

// MoveNow moves a shard, and returns after its new owner has started it.
func (w *World) MoveNow(k placement.Key, to *Node) {
	w.tb.Helper()
	w.Move(k, to)
	for range 1000 {
		if row := w.Row(k); row.State == placement.Running && row.Owner == to.ID {
			synctest.Wait()
			return
		}
		Elapse(10 * time.Millisecond)
	}
	w.tb.Fatalf("got %+v after 10 s, want the shard at %s", w.Row(k), to.ID)
}

// Index returns the index of the last change.
func (w *World) Index() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.index
}

// Row returns a shard's row in the table.
func (w *World) Row(k placement.Key) placement.Shard {
	w.mu.Lock()
	defer w.mu.Unlock()
	row, _ := w.table.Get(k)
	return row
}

// Owner returns the owner of a shard, nil for none.
func (w *World) Owner(k placement.Key) *Node {
	row := w.Row(k)
	for _, n := range w.Nodes {
		if row.State != placement.Unassigned && n.ID == row.Owner {
			return n
		}
	}
	return nil
}

// Expire removes all shards from a node, as if its session had expired, and assigns them to others. The node
// itself still believes that its session is valid.
func (w *World) Expire(n *Node) {
	w.changeTable(func() table.Delta { return table.Delta{Shards: w.table.Drop(w.index, n.ID)} })
	w.Place()
}

// Member returns a member as known to all nodes.
func (w *World) Member(id member.NodeID) member.Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.members[id]
}

// SetStatus changes a member's status on all nodes.
func (w *World) SetStatus(self member.Node, s member.Status) {
	w.SetMember(self, func(m *member.Member) { m.Status = s })
}

// SetMember changes a member on all nodes.
func (w *World) SetMember(self member.Node, f func(m *member.Member)) {
	w.changeTable(func() table.Delta {
		m, ok := w.members[self.ID]
		if !ok {
			m = member.Member{Node: self, JoinedAt: w.index}
		}
		f(&m)
		w.members[self.ID] = m
		d := table.Delta{Members: []member.Member{m}}
		if m.Status == member.Down {
			d.Shards = w.table.Drop(w.index, self.ID)
		}
		return d
	})
}

// Kill ends a node at once, like kill -9, and assigns its shards to others.
func (w *World) Kill(n *Node) {
	n.session.Store(false)
	w.Net.Kill(n.self)
	w.SetStatus(n.self, member.Down)
	for _, o := range w.Nodes {
		o.Transport.Forget(n.ID)
	}
	w.Place()
}

// Stop ends a node in order. Its shards move to other nodes first, if there are any.
func (w *World) Stop(n *Node) {
	w.tb.Helper()
	w.SetStatus(n.self, member.Leaving)
	n.End()
	w.SetStatus(n.self, member.Removed)
	w.Expire(n)
}

// Elapse waits for d in the time of the bubble, which takes no real time.
func Elapse(d time.Duration) { <-time.After(d) }

// MustAsk returns the reply to a call. If the call fails, the test ends.
func MustAsk[Q, R any](ctx context.Context, tb testing.TB, m sharding.Method[Q, R], r sharding.Router, id string, q Q) R {
	tb.Helper()
	reply, err := m.Ask(ctx, r, id, q)
	if err != nil {
		tb.Fatal(err)
	}
	return reply
}

// MustTell sends a message. If it is refused, the test ends.
func MustTell[Q, R any](ctx context.Context, tb testing.TB, m sharding.Method[Q, R], r sharding.Router, id string, q Q) {
	tb.Helper()
	if err := m.Tell(ctx, r, id, q); err != nil {
		tb.Fatal(err)
	}
}
