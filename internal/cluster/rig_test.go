package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// testShards is the number of shards of the only entity type of the tests.
const testShards = 12

// rig is a cluster in one synctest bubble.
type rig struct {
	t       *testing.T
	net     *remotetest.Network
	arbiter *memArbiter
	owners  *ownerLog
	nodes   []*node
	seq     int
	change  func(*Config) // changes the configuration of every node; may be nil
	drain   time.Duration // how long owners take to release a shard

	wrap func(Transport) Transport // applied to the transports of new nodes; may be nil
}

// node is one process of the rig.
type node struct {
	*Cluster
	rig              *rig
	tr               *remotetest.Node
	cancel           context.CancelFunc
	done             sync.WaitGroup
	refusesPushes    atomic.Bool // refuses the leader's pushes
	unreachableNodes sync.Map    // set of member.NodeID: this node cannot connect to them
}

// testTransport lets a test withhold pushes from a reachable node, and probes and requests from
// other nodes.
type testTransport struct {
	*remotetest.Node
	n *node
}

// Probe implements remote.Transport.
func (d testTransport) Probe(ctx context.Context, to member.Node) remote.Evidence {
	if _, ok := d.n.unreachableNodes.Load(to.ID); ok {
		<-ctx.Done()
		return remote.Unknown
	}
	return d.Node.Probe(ctx, to)
}

// Ask implements remote.Transport.
func (d testTransport) Ask(ctx context.Context, to member.Node, s remote.Service, payload []byte) ([]byte, error) {
	if _, ok := d.n.unreachableNodes.Load(to.ID); ok {
		<-ctx.Done()
		return nil, &remote.Error{Code: remote.CodeTimeout, Text: "no answer"}
	}
	return d.Node.Ask(ctx, to, s, payload)
}

// Handle implements remote.Transport.
func (d testTransport) Handle(s remote.Service, h remote.Handler) {
	if s == servicePush {
		next := h
		h = func(m remote.Message) {
			if d.n.refusesPushes.Load() {
				m.Reply(nil, errors.New("deaf"))
				return
			}
			next(m)
		}
	}
	d.Node.Handle(s, h)
}

// inBubble runs a test in virtual time, and stops all nodes at its end.
func inBubble(t *testing.T, test func(t *testing.T, r *rig)) {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // stopped nodes leave much garbage
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t)) })
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, net: remotetest.NewNetwork(1), arbiter: &memArbiter{}}
	r.owners = &ownerLog{rig: r, held: map[placement.Key]map[member.NodeID]uint64{}}
	t.Cleanup(r.stop)
	return r
}

// stop cancels all nodes before it waits for any. Otherwise the remaining nodes would react to each loss, which
// takes minutes in a large cluster.
func (r *rig) stop() {
	for _, n := range r.nodes {
		n.cancel()
	}
	for _, n := range r.nodes {
		n.stop()
	}
}

func (n *node) stop() {
	n.cancel()
	n.done.Wait()
}

func testLogger() *slog.Logger {
	if os.Getenv("HOLDFAST_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return slog.New(slog.DiscardHandler)
}

// faultHandler fails a test if the protocol's code reports a bug of its own.
type faultHandler struct {
	slog.Handler
	t *testing.T
}

// Enabled implements slog.Handler.
func (h faultHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelError || h.Handler.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (h faultHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == protocolFault {
		r.Attrs(func(a slog.Attr) bool { h.t.Errorf("%s: %s", r.Message, a.Value); return true })
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h faultHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return faultHandler{h.Handler.WithAttrs(attrs), h.t}
}

// boot starts a process at an address. The node does not join or form a cluster yet.
func (r *rig) boot(addr string, change ...func(*Config)) *node {
	r.t.Helper()
	r.seq++
	self := member.Node{ID: member.NodeID(fmt.Sprintf("%02d-%s", r.seq, addr[:len(addr)-6])), Addr: addr}
	cfg := Config{
		Cluster: "test", Self: member.Member{Node: self}, Arbiter: r.arbiter,
		Settings: map[string]string{"protocol": "1"}, Types: map[string]int{"account": testShards},
		Logger: slog.New(faultHandler{testLogger().With(slog.String("node", string(self.ID))).Handler(), r.t}),
	}
	if r.change != nil {
		r.change(&cfg)
	}

	for _, f := range change {
		f(&cfg)
	}
	n := &node{rig: r, tr: r.net.Node(self)}
	cfg.Transport = testTransport{n.tr, n}
	if r.wrap != nil {
		cfg.Transport = r.wrap(cfg.Transport)
	}

	c, err := New(cfg)
	if err != nil {
		r.t.Fatalf("new cluster: %v", err)
	}
	n.Cluster = c
	c.Observe(&ownerObserver{log: r.owners, n: n})
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	trCtx, trCancel := context.WithCancel(context.Background())
	n.done.Go(func() {
		_ = n.tr.Run(trCtx)
	})
	n.done.Go(func() {
		if err := c.Run(ctx); err != nil {
			r.t.Errorf("%s: run: %v", self, err)
		}
		trCancel() // the listener closes last
	})
	r.nodes = append(r.nodes, n)
	time.Sleep(time.Millisecond) // in virtual time: then both run
	return n
}

// bootCutOff starts a process that is cut off from nodes.
func (r *rig) bootCutOff(at string, nodes ...*node) *node {
	r.t.Helper()
	fresh := r.boot(at)
	r.cutOff(fresh, nodes...)
	return fresh
}

// cutOff cuts the links between a node and others.
func (r *rig) cutOff(n *node, others ...*node) {
	for _, other := range others {
		r.net.Cut(n.self, other.self)
	}
}

func addr(i int) string { return fmt.Sprintf("10.0.0.%d:25520", i) }

// form starts n nodes as one cluster.
func (r *rig) form(n int) []*node {
	r.t.Helper()
	first := r.boot(addr(1))
	first.mustForm()
	nodes := []*node{first}
	for i := 2; i <= n; i++ {
		nodes = append(nodes, r.join(addr(i), first))
	}
	r.awaitBalanced(nodes...)
	// Let the last entries reach all voters. A candidate that lacks one loses the quick election after a crash.
	time.Sleep(time.Microsecond)
	return nodes
}

func (n *node) mustForm() {
	n.rig.t.Helper()
	if err := n.Form(n.rig.within(20 * time.Second)); err != nil {
		n.rig.t.Fatalf("%s: form: %v", n.self, err)
	}
}

// join starts a process that joins the cluster of another.
func (r *rig) join(at string, through *node, change ...func(*Config)) *node {
	r.t.Helper()
	n := r.boot(at, change...)
	if err := n.Join(r.within(30*time.Second), []string{through.self.Addr}); err != nil {
		r.t.Fatalf("%s: join: %v", n.self, err)
	}
	return n
}

// within returns a context that ends after d, or with the test.
func (r *rig) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	r.t.Cleanup(cancel)
	return ctx
}

// depart leaves the cluster gracefully and stops. empty is false if no other member can own the
// last shards; the node then releases them.
func (n *node) depart(ctx context.Context) (empty bool, err error) {
	if err := n.Leave(ctx); err != nil {
		return false, err
	}
	if empty, err = n.Evacuated(ctx); err != nil {
		return false, err
	}

	if !empty {
		var ops []placement.Op
		for _, tp := range n.Placement().Types {
			for i, row := range tp.Shards {
				if row.Owner == n.self.ID {
					ops = append(ops, placement.Op{Kind: placement.Release, Key: placement.Key{Type: tp.Type, Shard: i}, Epoch: row.Epoch})
				}
			}
		}
		n.rig.owners.forget(n.self.ID)
		if err := n.Released(ctx, ops); err != nil {
			return false, err
		}
	}

	if err := n.Exit(ctx); err != nil {
		return empty, err
	}
	n.stop()
	return empty, nil
}

// leave is depart, and fails the test if the node cannot leave.
func (r *rig) leave(n *node) (empty bool) {
	r.t.Helper()
	empty, err := n.depart(r.within(20 * time.Second))
	if err != nil {
		r.t.Fatalf("%s could not leave: %v", n.self, err)
	}
	return empty
}

// testTimeout is how long, in virtual time, tests wait for an event. It is long enough for many
// elections without a winner. Tests that check a speed have limits of their own.
const testTimeout = 2 * time.Minute

// await waits until cond holds, in virtual time.
func (r *rig) await(d time.Duration, what string, cond func() bool) time.Duration {
	r.t.Helper()
	start := time.Now()
	for !cond() {
		if time.Since(start) > d {
			for _, n := range r.nodes {
				r.t.Logf("%s: session %v leads %v view %+v", n.self, n.SessionValid(), n.Leads(), n.View())
			}
			r.t.Fatalf("waited %v for: %s", d, what)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(start)
}

// served reports whether every shard runs on one of the nodes, according to the tables
// of all of them.
func served(nodes ...*node) bool {
	ids := map[member.NodeID]bool{}
	for _, n := range nodes {
		ids[n.self.ID] = n.SessionValid()
	}
	for _, n := range nodes {
		rows, ok := n.Shards("account")
		if !ok {
			return false
		}
		for _, row := range rows {
			if row.State != placement.Running || !ids[row.Owner] {
				return false
			}
		}
	}
	return true
}

// awaitBalanced waits until the shards are spread evenly over the nodes and all voters are
// registered.
func (r *rig) awaitBalanced(nodes ...*node) {
	r.t.Helper()
	r.await(testTimeout, "all shards served evenly", func() bool {
		if !served(nodes...) {
			return false
		}
		for _, n := range nodes {
			rows, _ := n.Shards("account")
			own := 0
			for _, row := range rows {
				if row.Owner == n.self.ID {
					own++
				}
			}
			if own < len(rows)/len(nodes) {
				return false
			}
		}
		return true
	})
	want := voters.Count(len(nodes), 1)
	r.await(testTimeout, "all voters know all voters", func() bool {
		know := 0
		for _, n := range nodes {
			if ids, votes := n.Voters(); votes && len(ids) == want {
				know++
			}
		}
		row, err := generation.Parse(r.arbiter.claim())
		if err != nil {
			r.t.Fatal(err)
		}
		return know >= want && leader(nodes...) != nil && !row.Changing
	})
}

// leader returns the node that leads, or nil.
func leader(nodes ...*node) *node {
	for _, n := range nodes {
		if n.Leads() {
			return n
		}
	}
	return nil
}

// without returns the nodes except those in out.
func without(nodes []*node, out ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return slices.Contains(out, n) })
}

// kill ends a process like kill -9.
func (n *node) kill() {
	n.rig.owners.forget(n.self.ID)
	n.rig.net.Kill(n.self)
	n.session.end()
	n.stop()
}

// ownerLog checks that no shard has two owners at a time (I1). It records which nodes would execute
// each shard.
type ownerLog struct {
	rig             *rig
	mu              sync.Mutex
	held            map[placement.Key]map[member.NodeID]uint64
	releasesNothing member.NodeID // this node releases no shard
}

// ignoreReleases makes a node ignore requests to release shards; "" ends that.
func (o *ownerLog) ignoreReleases(id member.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.releasesNothing = id
}

// forget removes a node that has stopped, or has released its shards.
func (o *ownerLog) forget(id member.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.held {
		delete(m, id)
	}
}

// check fails when two nodes with valid sessions hold the same shard.
func (o *ownerLog) check(nodes ...*node) {
	o.rig.t.Helper()
	byID := map[member.NodeID]*node{}
	for _, n := range nodes {
		byID[n.self.ID] = n
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	for k, holders := range o.held {
		var valid []member.NodeID
		for id := range holders {
			if n := byID[id]; n != nil && n.SessionValid() {
				valid = append(valid, id)
			}
		}
		if len(valid) > 1 {
			o.rig.t.Fatalf("I1 is broken: %s may be executed by %v", k, valid)
		}
	}
}

// ownerObserver stands in for a region on one node: it releases a moving shard after rig.drain.
type ownerObserver struct {
	log *ownerLog
	n   *node
}

func (o *ownerObserver) TableReset(s table.Snapshot) { o.apply(s.Shards) }

func (o *ownerObserver) TableChanged(d table.Delta) { o.apply(d.Shards) }

func (o *ownerObserver) apply(changes []placement.Change) {
	self := o.n.self.ID
	o.log.mu.Lock()
	defer o.log.mu.Unlock()
	var release []placement.Op
	for _, c := range changes {
		m := o.log.held[c.Key]
		if m == nil {
			m = map[member.NodeID]uint64{}
			o.log.held[c.Key] = m
		}
		switch {
		case c.Row.Owner != self:
			delete(m, self)
		case c.Row.State == placement.Moving && o.log.releasesNothing == self:
		case c.Row.State == placement.Moving:
			delete(m, self)
			release = append(release, placement.Op{Kind: placement.Release, Key: c.Key, Epoch: c.Row.Epoch})
		default:
			m[self] = c.Row.Epoch
		}
	}

	if len(release) > 0 {
		o.n.spawn(func(ctx context.Context) {
			if wait.Sleep(ctx, o.n.rig.drain) {
				_ = o.n.Released(ctx, release)
			}
		})
	}
}

// memArbiter is an Arbiter in memory.
type memArbiter struct {
	mu  sync.Mutex
	row Claim
	// claimed lists all generations so far.
	claimed []uint64
}

// nth returns the position of a generation among all claimed ones, starting at 1, or 0 if it was
// never claimed.
func (a *memArbiter) nth(g uint64) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Index(a.claimed, g) + 1
}

func (a *memArbiter) claim() Claim {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.row
}

func (a *memArbiter) ReadClaim(context.Context) (Claim, error) { return a.claim(), nil }

func (a *memArbiter) SwapClaim(_ context.Context, old uint64, next Claim) (Claim, bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.row.Version != old {
		return a.row, false, nil
	}
	next.Version = old + 1
	if next.Generation != a.row.Generation {
		a.claimed = append(a.claimed, next.Generation)
	}
	a.row = next
	return next, true, nil
}

// unavailableArbiter is an arbiter that returns errors while unavailable is set.
type unavailableArbiter struct {
	*memArbiter
	unavailable *atomic.Bool
}

func (a unavailableArbiter) ReadClaim(ctx context.Context) (Claim, error) {
	if a.unavailable.Load() {
		return Claim{}, errors.New("store is down")
	}
	return a.memArbiter.ReadClaim(ctx)
}

func (a unavailableArbiter) SwapClaim(ctx context.Context, old uint64, next Claim) (Claim, bool, error) {
	if a.unavailable.Load() {
		return Claim{}, false, errors.New("store is down")
	}
	return a.memArbiter.SwapClaim(ctx, old, next)
}
