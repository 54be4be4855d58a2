package sharding_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wire"
	"github.com/holdfast-go/holdfast/sharding"
)

// world is some nodes with one table that the test drives by hand.
type world struct {
	*shardtest.World

	t *testing.T
	// manual: released shards are not given to Shard.To.
	manual atomic.Bool
	// leaderless: nobody commits what nodes ask for.
	leaderless atomic.Bool
	hooks      atomic.Pointer[hooks]
	// planning serializes plan, because a leader applies each plan before it computes the next one.
	planning sync.Mutex
}

// hooks are where tests come in between. Each may be nil.
type hooks struct {
	// posted is told what a node is about to send, and may change or swallow it.
	// The shard's lock is held.
	posted func(from *shardtest.Node, kind wire.RequestKind, p *remote.Post) (swallow bool)
	// releasing is called before a release is committed.
	releasing func(from *shardtest.Node)
	// released is called, instead of the assignment to Shard.To, when a release
	// is committed.
	released func()
}

// newWorld starts n nodes, within a synctest bubble. They host the given types and own
// their shards, turn by turn.
func newWorld(t *testing.T, n int, configure func(*sharding.Config), entities ...sharding.Entity) *world {
	t.Helper()
	w := ownerless(t, n, configure, entities...)
	for _, e := range entities {
		w.spread(e.Definition().Name)
	}
	return w
}

// ownerless is a world whose shards have no owner yet.
func ownerless(t *testing.T, n int, configure func(*sharding.Config), entities ...sharding.Entity) *world {
	t.Helper()
	w := &world{World: shardtest.Empty(t), t: t}
	w.ByHand, w.Leader = true, w.commit
	for range n {
		w.start(configure, entities...)
	}
	return w
}

func (w *world) start(configure func(*sharding.Config), entities ...sharding.Entity) {
	w.t.Helper()
	w.Start(shardtest.Setup{Entities: entities, Configure: func(c *sharding.Config) {
		if n, ok := c.Cluster.(*shardtest.Node); ok {
			c.Transport = tapped{n.Transport, n, w}
		}
		if configure != nil {
			configure(c)
		}
	}})
}

// tapped is a transport whose posts the world sees first.
type tapped struct {
	*remotetest.Node

	n *shardtest.Node
	w *world
}

// Lane implements remote.Transport.
func (t tapped) Lane(to member.Node, c remote.Class) remote.Lane {
	return tappedLane{t.Node.Lane(to, c), t}
}

type tappedLane struct {
	remote.Lane

	by tapped
}

// Post implements remote.Lane.
func (l tappedLane) Post(p remote.Post) error {
	if h := l.by.w.hooks.Load(); h != nil && h.posted != nil {
		q, err := wire.DecodeShardRequest(p.Payload)
		if err == nil && h.posted(l.by.n, q.Kind, &p) {
			return nil
		}
	}
	return l.Lane.Post(p)
}

// commit is what the leader does with releases.
func (w *world) commit(n *shardtest.Node, ops []placement.Op) error {
	h := w.hooks.Load()
	if h != nil && h.releasing != nil {
		h.releasing(n)
	}
	switch {
	case w.leaderless.Load():
		return errors.New("no leader")
	case h != nil && h.released != nil:
		w.Apply(ops...)
		h.released()
	case w.manual.Load():
		w.Apply(ops...)
	default:
		w.Read(func(in placement.Input) { ops = slices.Concat(ops, placement.Follow(in, ops)) })
		w.Apply(ops...)
	}
	return nil
}

// plan does what a leader does: it derives from the table what is to be done.
func (w *world) plan() {
	w.planning.Lock()
	defer w.planning.Unlock()
	var ops []placement.Op
	w.Read(func(in placement.Input) { ops = placement.Plan(in, placement.Policy{}).Ops })
	if len(ops) > 0 && !w.leaderless.Load() {
		w.Apply(ops...)
	}
}

// electAnother leaves the cluster without a leader for d; then the new one
// shows its table to everybody and goes on from it.
func (w *world) electAnother(d time.Duration) {
	w.leaderless.Store(true)
	elapse(d)
	w.leaderless.Store(false)
	w.Show(w.Nodes...)
	w.plan()
}

// spread assigns every shard of a type, turn by turn.
func (w *world) spread(entityType string) {
	var ops []placement.Op
	w.Read(func(in placement.Input) {
		for i := range in.Table.Shards(entityType) {
			ops = append(ops, placement.Op{Kind: placement.Assign, Key: placement.Key{Type: entityType, Shard: i}, Node: w.Nodes[i%len(w.Nodes)].ID})
		}
	})
	w.Apply(ops...)
}

// bubble runs f in a synctest bubble.
func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

// subtest runs f as a subtest with a bubble of its own.
func subtest(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { bubble(t, f) })
}

// elapse lets d of the bubble's time pass, which takes none of ours.
func elapse(d time.Duration) { time.Sleep(d) }

// within is a ctx for one call.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// asking makes a call, lets it get as far as it can, and returns where its error will come.
func asking[Q, R any](ctx context.Context, m sharding.Method[Q, R], r sharding.Router, id string, q Q) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := m.Ask(ctx, r, id, q)
		done <- err
	}()
	synctest.Wait()
	return done
}

// definition is an entity type whose behavior is the test's own.
type definition sharding.Definition

func (d *definition) Definition() *sharding.Definition { return (*sharding.Definition)(d) }

// addMethod gives a type a method.
func addMethod[Q, R any](d *definition, name string) sharding.Method[Q, R] {
	m, def := sharding.MakeMethod[Q, R](d.Name, name, nil, nil)
	if d.Methods == nil {
		d.Methods = map[string]*sharding.MethodDef{}
	}
	d.Methods[name] = def
	return m
}

// journal records what entities did, across nodes and activations.
type journal struct {
	mu         sync.Mutex
	entries    map[string][]int
	active     map[string]int
	last       map[string]*sharding.Activation
	clashes    int
	trespasses int
}

func newJournal() *journal {
	return &journal{entries: map[string][]int{}, active: map[string]int{}, last: map[string]*sharding.Activation{}}
}

func (j *journal) add(key string, n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries[key] = append(j.entries[key], n)
}

func (j *journal) get(key string) []int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.entries[key])
}

// enter and leave notice two activations of one entity at the same time, both
// of them valid.
func (j *journal) enter(a *sharding.Activation) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.active[a.ID]++
	if last := j.last[a.ID]; j.active[a.ID] > 1 && last.Valid() {
		j.clashes++
	}
	j.last[a.ID] = a
}

func (j *journal) leave(id string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.active[id]--
}

// trespass notes a call that began without the right to run.
func (j *journal) trespass() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trespasses++
}

func (j *journal) activation(id string) *sharding.Activation {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.last[id]
}

func (j *journal) check(t *testing.T) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.clashes != 0 || j.trespasses != 0 {
		t.Errorf("got %d times two valid activations and %d calls begun without the right to, want none", j.clashes, j.trespasses)
	}
}

func wantCode(t *testing.T, err error, want sharding.Code) {
	t.Helper()
	if got := sharding.CodeOf(err); got != want {
		t.Errorf("got %v, want code %s", err, want)
	}
}
