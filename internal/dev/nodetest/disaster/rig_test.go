package disaster_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// primary is a store that repeats its writes on a standby until the replication is stopped.
type primary struct {
	*memory.Store

	mu      sync.Mutex
	standby *memory.Store
}

func newPrimary() *primary { return &primary{Store: memory.New(), standby: memory.New()} }

// backUp stops the replication, and returns an exact copy of the store's current state.
func (p *primary) backUp() *memory.Store {
	p.mu.Lock()
	defer p.mu.Unlock()
	backup := p.standby
	p.standby = nil
	return backup
}

// replicate calls write with the standby, and then with the store itself.
func (p *primary) replicate(ctx context.Context, write func(context.Context, *memory.Store)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx = context.WithoutCancel(ctx)
	if p.standby != nil {
		write(ctx, p.standby)
	}
	write(ctx, p.Store)
}

func (p *primary) Append(ctx context.Context, batch []journal.Append) (results []journal.Result) {
	p.replicate(ctx, func(ctx context.Context, s *memory.Store) { results = s.Append(ctx, batch) })
	return results
}

func (p *primary) AppendAtomic(ctx context.Context, batch []journal.Append) (err error) {
	p.replicate(ctx, func(ctx context.Context, s *memory.Store) { err = s.AppendAtomic(ctx, batch) })
	return err
}

func (p *primary) Claim(ctx context.Context, sh journal.Shard, generation, epoch uint64, owner string) (token journal.Token, err error) {
	p.replicate(ctx, func(ctx context.Context, s *memory.Store) { token, err = s.Claim(ctx, sh, generation, epoch, owner) })
	return token, err
}

func (p *primary) SwapClaim(ctx context.Context, name string, old uint64, next journal.Claim) (row journal.Claim, swapped bool, err error) {
	p.replicate(ctx, func(ctx context.Context, s *memory.Store) { row, swapped, err = s.SwapClaim(ctx, name, old, next) })
	return row, swapped, err
}

// provider executes the first request with each idempotency key, and drops the others.
type provider struct {
	t *testing.T

	mu       sync.Mutex
	byKey    map[string]string
	executed map[string]int
	dropped  int
}

func newProvider(t *testing.T) *provider {
	return &provider{t: t, byKey: map[string]string{}, executed: map[string]int{}}
}

// pay fails the test if an effect is executed twice, or shares its key with another one.
func (p *provider) pay(ctx context.Context, effect string) error {
	key := sharding.Key(ctx)
	if key == "" { // the run was aborted
		return context.Canceled
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	switch first, known := p.byKey[key]; {
	case known && first != effect:
		p.t.Errorf("%q was dropped, because it has the key of %q", effect, first)
	case known:
		p.dropped++
	default:
		p.byKey[key] = effect
		p.executed[effect]++
		if p.executed[effect] > 1 {
			p.t.Errorf("%q was executed again, with a new key", effect)
		}
	}
	return nil
}

// state returns the executed effects in order, and the number of repeated requests.
func (p *provider) state() (effects []string, dropped int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.executed)), p.dropped
}

func (p *provider) want(dropped int, effects ...string) {
	p.t.Helper()
	slices.Sort(effects)
	if got, n := p.state(); !slices.Equal(got, effects) || n != dropped {
		p.t.Errorf("got %q and %d repeated requests, want %q and %d", got, n, effects, dropped)
	}
}

func config(store journal.Journal, entities ...sharding.Entity) holdfast.Config {
	return holdfast.Config{
		Cluster: "shop", Entities: entities, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	}
}

func tryStart(t *testing.T, l *memnet.LAN, cfg holdfast.Config) (*holdfast.Node, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	node, err := holdfast.Start(l.On(ctx), cfg)
	if err == nil {
		t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	}
	return node, err
}

func start(t *testing.T, l *memnet.LAN, cfg holdfast.Config) *holdfast.Node {
	t.Helper()
	node, err := tryStart(t, l, cfg)
	check(t, err)
	return node
}

// finish lets a node work for a minute, and stops it.
func finish(t *testing.T, node *holdfast.Node) {
	t.Helper()
	time.Sleep(time.Minute)
	check(t, node.Shutdown(t.Context()))
}

func restored(t *testing.T, backup *memory.Store) *memory.Store {
	t.Helper()
	_, err := archive.Restored(t.Context(), backup)
	check(t, err)
	return backup
}

func problem(t *testing.T, node *holdfast.Node, kind problems.Kind) (p problems.Problem, found bool) {
	for _, p := range node.Problems(t.Context()).Problems {
		if p.Kind == kind {
			return p, true
		}
	}
	return p, false
}

func ask[Q, R any](t *testing.T, m sharding.Method[Q, R], r sharding.Router, id string, q Q) R {
	t.Helper()
	reply, err := m.Ask(t.Context(), r, id, q)
	check(t, err)
	return reply
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
