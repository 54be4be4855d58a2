package workflow_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// TestSimulation runs generated workflows on whole nodes under faults and memory pressure. They must have the same results as
// without faults and with a suspension at every wait. A step may run again only after it has failed or its process has died.
// HOLDFAST_FIRST_SEED and HOLDFAST_SIM_HISTORIES select the seeds.
func TestSimulation(t *testing.T) { forEachSeed(t, simulate) }

// TestSimulationOfWaits is like TestSimulation, for workflows whose outcomes depend on the order of their waits.
func TestSimulationOfWaits(t *testing.T) { forEachSeed(t, simulateWaits) }

func forEachSeed(t *testing.T, simulate func(*testing.T, uint64)) {
	t.Helper()
	slowtest.Skip(t)
	setting := func(name string, otherwise uint64) uint64 {
		if text := os.Getenv(name); text != "" {
			return must[uint64](t)(strconv.ParseUint(text, 10, 64))
		}
		return otherwise
	}
	first := setting("HOLDFAST_TEST_SEED", setting("HOLDFAST_FIRST_SEED", 1))
	for i := range setting("HOLDFAST_SIM_HISTORIES", uint64(slowtest.Size(1, 6))) {
		t.Run(fmt.Sprint(first+i), func(t *testing.T) { simulate(t, first+i) })
	}
}

func simulate(t *testing.T, seed uint64) {
	p := newSimPlan(seed)
	var want []int
	bubble(t, func(t *testing.T) {
		g := newSimProgram(p, newSimLedger(t.Errorf), false)
		want = g.play(t.Context(), p, newWorld(t, 1, nil, g.types()...).client, func() {})
	})
	bubble(t, func(t *testing.T) {
		p := newSimPlan(seed) // play draws from its generator
		g := newSimProgram(p, newSimLedger(t.Errorf), false)
		kit := workflowtest.New(t, g.jobs, g.limit)
		kit.StrictWaits()
		if got := g.play(t.Context(), p, kit, func() {}); !slices.Equal(got, want) {
			t.Errorf("got the results %v with a suspension at every wait, want %v", got, want)
		}
	})
	s := &simulation{simPlan: p, ledger: newSimLedger(nil)}
	g := newSimProgram(p, s.ledger, false)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Seed: seed, Nodes: p.nodes, Entities: s.wrap(g.types()...)}, func(c *holdfasttest.Cluster) {
		s.c, s.first, s.ledger.fail = c, g, c.Errorf
		c.Logf("%d nodes, AtOnce %d, clock skew %v", p.nodes, p.atOnce, p.skew)
		s.jumpClocks()
		got := g.play(c.Context(), p, c, func() {
			if p.backlog {
				s.update()
			}
			for range 4 {
				s.changePressure()
				pause(c.Context(), s.upTo(12*time.Second))
				oneOf(p.rnd, s.faults()...)()
				pause(c.Context(), time.Until(s.storeBack))
				c.Heal()
			}
		})
		if !slices.Equal(got, want) {
			c.Errorf("got the results %v, want %v", got, want)
		}
	})
	t.Logf("%d steps, %d attempts lost with their process", len(s.ledger.attempts), s.ledger.repeats)
}

// play starts the workflows, sends their signals while disturb runs, and returns their results.
func (g *simProgram) play(ctx context.Context, p *simPlan, r sharding.Router, disturb func()) (results []int) {
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i, ops := range p.workflows {
		if err := g.jobs.Start(ctx, r, fmt.Sprint("w", i), ops); err != nil {
			g.ledger.fail("%v", err)
		}
	}

	for _, n := range slices.Sorted(maps.Keys(p.signals)) {
		delay := time.Duration(p.rnd.IntN(40_000)) * time.Millisecond
		senders.Go(func() {
			pause(ctx, delay)
			for rejections := 0; ctx.Err() == nil; pause(ctx, 10*time.Second) {
				err := simSignal(n).Send(sharding.CommandID(ctx, fmt.Sprint(n, "-", rejections)), r, g.deployed.Load(), p.signals[n], n)
				if err == nil {
					return
				}
				if sharding.CodeOf(err) == sharding.Rejected { // a child has not started yet
					rejections++
				}
			}
		})
	}

	disturb()
	const stalledAfter = 3 * time.Minute // longer than any series of sleeps
	for healed := time.Now(); len(results) < len(p.workflows); {
		try, cancel := context.WithTimeout(ctx, time.Minute)
		n, err := g.deployed.Load().Wait(try, r, fmt.Sprint("w", len(results)))
		cancel()
		if err == nil {
			results = append(results, n)
		} else if sharding.CodeOf(err) != sharding.Timeout || min(g.ledger.idle(), time.Since(healed)) > stalledAfter {
			g.ledger.fail("no result: %v", err)
			break
		}
	}
	return results
}

// simulation injects the faults of one seed.
type simulation struct {
	*simPlan
	surroundings
	c      *holdfasttest.Cluster
	ledger *simLedger
	first  *simProgram
	// storeBack is when the current fault of the store ends.
	storeBack time.Time
}

func (s *simulation) faults() []func() {
	all := []func(){s.breakStore, s.breakStore, s.jumpClocks}
	if s.crashes {
		all = append(all, s.crash, s.crash, s.inOutage(s.crash))
	}
	if s.crashes || s.nodes > 1 {
		all = append(all, s.update, s.update, s.inOutage(s.update))
	}
	return all
}

func (s *simulation) upTo(d time.Duration) time.Duration {
	return time.Duration(s.rnd.Int64N(d.Milliseconds())) * time.Millisecond
}

func (s *simulation) breakStore() {
	s.breakStoreFor(oneOf(s.rnd, 2*time.Second, 12*time.Second, 30*time.Second))
}

func (s *simulation) breakStoreFor(d time.Duration) {
	s.storeBack = time.Now().Add(d)
	s.ledger.disturb(d)
	switch s.rnd.IntN(3) {
	case 0:
		s.c.StoreDown(d)
	case 1:
		s.c.Logf("the store hangs for %v", d)
		s.hangsUntil.Store(s.storeBack.UnixNano())
	default:
		s.c.Logf("the store loses responses for %v", d)
		s.losesUntil.Store(s.storeBack.UnixNano())
	}
}

// inOutage returns a fault that starts while the store is broken. The outage is shorter than the leases of
// attempts and slots, because a cluster that has lost its majority has no owners until the store is back.
func (s *simulation) inOutage(fault func()) func() {
	return func() {
		s.breakStoreFor(8 * time.Second)
		pause(s.c.Context(), s.upTo(6*time.Second))
		fault()
	}
}

func (s *simulation) jumpClocks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.c.Log("clocks jump")
	rnd := rand.New(rand.NewPCG(s.rnd.Uint64(), 0))
	for _, ahead := range s.clocks {
		ahead.Store(int64(oneOf(rnd, 0, s.skew)))
	}
}

// changePressure sets the memory pressure of all nodes. Under pressure, they evict every entity that they may.
func (s *simulation) changePressure() {
	level := oneOf(s.rnd, admission.NoPressure, admission.Evicting, admission.Evicting, admission.Rejecting)
	s.c.Logf("the memory pressure is %d", level)
	s.press(level)
}

func (s *simulation) crash() {
	i := s.rnd.IntN(s.nodes)
	s.ledger.kill(s.c.Node(i))
	s.c.Kill(i)
}

// update replaces all nodes with the changed program.
func (s *simulation) update() {
	next := newSimProgram(s.simPlan, s.ledger, true)
	defer s.first.deployed.Store(next.jobs)
	for i := range s.nodes {
		if s.nodes == 1 { // the last node does not wait for its steps
			s.ledger.kill(s.c.Node(i))
		}
		s.c.Replace(i, s.wrap(next.types()...)...)
	}
}

// surroundings controls the clocks, the memory pressure and the store of the types that it wraps.
type surroundings struct {
	// hangsUntil and losesUntil are the ends of faults of the store, in Unix nanoseconds.
	hangsUntil, losesUntil atomic.Int64
	writes                 atomic.Int64

	mu sync.Mutex
	// clocks has the offset of the clock of each bound type.
	clocks []*atomic.Int64
	// pressure is the level of all current and future nodes.
	pressure admission.Pressure
	memories []*admission.Memory
}

func (s *surroundings) press(level admission.Pressure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pressure = level
	for _, m := range s.memories {
		m.Force(level)
	}
}

func (s *surroundings) wrap(types ...persistence.Bindable) (all []sharding.Entity) {
	for _, t := range types {
		all = append(all, surrounded{t, s})
	}
	return all
}

type surrounded struct {
	persistence.Bindable
	s *surroundings
}

func (t surrounded) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	ahead := new(atomic.Int64)
	o = o.WithDefaults()
	memory := o.Services.Gate.Memory()
	t.s.mu.Lock()
	memory.Force(t.s.pressure)
	t.s.memories = append(t.s.memories, memory)
	t.s.clocks = append(t.s.clocks, ahead)
	t.s.mu.Unlock()
	o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	return t.Bindable.BindStore(unreliableStore{store, t.s}, o)
}

type unreliableStore struct {
	journal.Journal
	*surroundings
}

func (s unreliableStore) Unwrap() journal.Journal { return s.Journal }

func (s unreliableStore) hang(ctx context.Context) {
	if d := time.Until(time.Unix(0, s.hangsUntil.Load())); d > 0 {
		pause(ctx, d)
	}
}

func (s unreliableStore) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.hang(ctx)
	return s.Journal.Read(ctx, stream, after, limit)
}

// Append loses the responses to two of three writes during such a fault, and performs one of those.
func (s unreliableStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.hang(ctx)
	n := s.writes.Add(1) % 3
	if n == 0 || time.Now().UnixNano() >= s.losesUntil.Load() {
		return s.Journal.Append(ctx, batch)
	}
	if n == 1 {
		s.Journal.Append(ctx, batch)
	}
	return slices.Repeat([]journal.Result{{Err: journal.ErrUnknown}}, len(batch))
}
