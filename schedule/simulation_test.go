package schedule

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// A reaction and a schedule run through a random sequence of operations. The model requires that:
//
//   - all work finishes, except events that were erased;
//   - finished work runs again only if it finished shortly before a crash, or a restore has undone it;
//   - work keeps its idempotency key, and an entity's events finish in order.
//
// The seed determines the operations and the behavior of the functions, but not the order of goroutines.
func TestSimulatedOperations(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(4)
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			sample.Select(t)
			synctest.Test(t, func(t *testing.T) { newSimulation(t, seed).run() })
		})
	}
}

// loggedStore records its writes, so that a backup is a prefix of them.
type loggedStore struct {
	*memory.Store

	mu     sync.Mutex
	writes []func(*memory.Store)
}

func (s *loggedStore) write(f func(*memory.Store)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes = append(s.writes, f)
	f(s.Store)
}

func (s *loggedStore) logged() []func(*memory.Store) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.writes)
}

func (s *loggedStore) Claim(ctx context.Context, shard journal.Shard, generation, epoch uint64, owner string) (token journal.Token, err error) {
	s.write(func(m *memory.Store) {
		token, err = m.Claim(context.WithoutCancel(ctx), shard, generation, epoch, owner)
	})
	return token, err
}

func (s *loggedStore) SwapClaim(ctx context.Context, name string, version uint64, c journal.Claim) (now journal.Claim, ok bool, err error) {
	s.write(func(m *memory.Store) { now, ok, err = m.SwapClaim(context.WithoutCancel(ctx), name, version, c) })
	return now, ok, err
}

func (s *loggedStore) Append(ctx context.Context, batch []journal.Append) (results []journal.Result) {
	batch = slices.Clone(batch)
	s.write(func(m *memory.Store) { results = m.Append(context.WithoutCancel(ctx), batch) })
	return results
}

// nodeStore is the store of one node. It accepts no writes after a crash.
type nodeStore struct {
	*loggedStore

	crashed atomic.Bool
}

func (s *nodeStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if s.crashed.Load() || ctx.Err() != nil {
		return slices.Repeat([]journal.Result{{Err: journal.ErrUnavailable}}, len(batch))
	}
	return s.loggedStore.Append(ctx, batch)
}

// completion is the last time that the function has finished some work.
type completion struct {
	node int
	at   time.Time
}

// model is the part of the expected state that a restore resets. Work is identified by a string.
type model struct {
	// required has the events that were not erased, by entity and in order.
	required map[string][]string
	seqs     map[string]uint64
	finished map[string]completion
}

func (m model) clone() model {
	return model{maps.Clone(m.required), maps.Clone(m.seqs), maps.Clone(m.finished)}
}

type backup struct {
	model
	writes []func(*memory.Store)
	taken  completion
}

// lossWindow is how long before a crash work may have finished without being stored. It covers a page of a
// reaction whose last event is slow.
const lossWindow = 90 * time.Second

type simulation struct {
	t      *testing.T
	seed   uint64
	random *rand.Rand
	orders *persistence.Type[int, string]
	// entities are in two slices, so that they share pages.
	entities []string
	store    *loggedStore
	backup   *backup
	// generation, release and node describe the running node. stop stops it.
	generation    uint64
	release, node int
	shared        *services.Services
	stop          func(crash bool)
	events        int

	mu sync.Mutex
	model
	keys     map[string]string
	attempts map[string]uint64
	// crashes has the time after which the writes of a node were lost.
	crashes map[int]time.Time
	history []string
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{
		t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), store: &loggedStore{Store: memory.New()}, generation: 1,
		orders: persistence.NewType("order", func(n int, _ string) int { return n + 1 }),
		model:  model{map[string][]string{}, map[string]uint64{}, map[string]completion{}},
		keys:   map[string]string{}, attempts: map[string]uint64{}, crashes: map[int]time.Time{},
	}
	for n := 0; len(s.entities) < 8; n++ {
		if id := fmt.Sprint(n); journal.SliceOf("order", id).Index < 2 {
			s.entities = append(s.entities, id)
		}
	}
	return s
}

func (s *simulation) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *simulation) run() {
	began := time.Now()
	s.start()
	pass(time.Second)
	operations := []struct {
		name string
		do   func()
	}{
		{"write", s.write},
		{"write", s.write},
		{"write", s.write},
		{"erase", func() { s.append(s.entities[s.random.IntN(len(s.entities))], true) }},
		{"crash", func() { s.stop(true); s.start() }},
		{"update", func() { s.stop(false); s.release++; s.start() }},
		{"roll back", func() { s.stop(false); s.release = max(s.release-1, 0); s.start() }},
		{"copy", s.copy},
		{"back up", s.backUp},
		{"restore", s.restore},
	}
	for range 40 {
		o := operations[s.random.IntN(len(operations))]
		s.locked(func() { s.history = append(s.history, fmt.Sprint(time.Since(began), " ", o.name)) })
		o.do()
		pass(time.Duration(s.random.IntN(1<<s.random.IntN(16))) * time.Millisecond)
	}

	until := time.Now()
	pass(30 * time.Minute)
	s.stop(false)
	work := slices.Concat(slices.Collect(maps.Values(s.required))...)
	for due := began.Add(time.Minute); due.Before(until); due = due.Add(time.Minute) {
		work = append(work, due.UTC().Format(time.TimeOnly))
	}

	for _, id := range work {
		if _, ok := s.finished[id]; !ok {
			s.t.Errorf("%s has not finished", id)
		}
	}

	if s.t.Failed() {
		s.t.Logf("operations: %q", s.history)
	}
}

func (s *simulation) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// start starts a node. Each release has other names and keeps the original ones.
func (s *simulation) start() {
	s.node++
	node, store := s.node, &nodeStore{loggedStore: s.store}
	reaction := projection.React(fmt.Sprint("outbox-", s.release), s.orders, projection.From(time.Time{}), func(ctx context.Context, _ sharding.Router, e projection.Envelope[string]) error {
		return s.work(ctx, node, e.Entity, e.Event)
	})
	job := New(fmt.Sprint("job-", s.release), "* * * * *", "UTC", func(ctx context.Context, _ sharding.Router, due time.Time) error {
		return s.work(ctx, node, "", due.Format(time.TimeOnly))
	})
	if s.release > 0 {
		reaction.Formerly, job.Formerly = "outbox-0", "job-0"
	}

	s.shared = services.NewWithBell()
	options := persistence.BindOptions{Cluster: "shop", Services: s.shared, Steady: true}
	bound, err := reaction.Bind(store, options)
	s.check(err)
	p := daemon.Process{Count: 1, Generation: s.generation, Epoch: uint64(node), Node: fmt.Sprint(node), Valid: func() bool { return !store.crashed.Load() }}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, run := range []func(context.Context, daemon.Process) error{bound.Run, job.bind(store, options).run} {
		wg.Go(func() {
			if err := run(ctx, p); ctx.Err() == nil && p.Valid() {
				s.t.Errorf("node %d has stopped working: %v", node, err)
			}
		})
	}

	s.stop = func(crash bool) {
		synctest.Wait()
		store.crashed.Store(crash)
		if crash {
			s.locked(func() { s.crashes[node] = time.Now() })
		}
		cancel()
		wg.Wait()
		if d := bound.Health().Defect; d != "" {
			s.t.Errorf("got defect %q, want none", d)
		}
	}
}

// work is the function of both. It may fail, be slow, or ignore its context for longer than its timeout.
func (s *simulation) work(ctx context.Context, node int, entity, id string) error {
	var behavior int
	s.locked(func() {
		s.attempts[id]++
		sum := s.attempts[id]
		for _, c := range id {
			sum = 31*sum + uint64(c)
		}
		behavior = rand.New(rand.NewPCG(s.seed, sum)).IntN(20)
		if key, ok := s.keys[id]; ok && key != sharding.Key(ctx) {
			s.t.Errorf("%s has a new key on node %d", id, node)
		}
		s.keys[id] = sharding.Key(ctx)
		if last, ok := s.finished[id]; ok && (last.node == node || s.crashes[last.node].IsZero() || s.crashes[last.node].Sub(last.at) > lossWindow) {
			s.t.Errorf("%s runs on node %d, but has finished on node %d at %v", id, node, last.node, last.at)
		}
	})
	switch {
	case behavior == 0:
		pass(35 * time.Second)
	case behavior < 4:
		return errors.New("the provider is unavailable")
	case !wait.Sleep(ctx, time.Duration(behavior*behavior)*20*time.Millisecond):
		return ctx.Err()
	}

	s.locked(func() {
		if i := slices.Index(s.required[entity], id); i > 0 && s.finished[s.required[entity][i-1]].node == 0 {
			s.t.Errorf("%s has finished before the previous event", id)
		}
		s.finished[id] = completion{node, time.Now()}
	})
	return nil
}

func (s *simulation) write() {
	for range 1 + s.random.IntN(12) {
		s.append(s.entities[s.random.IntN(len(s.entities))], false)
	}
}

func (s *simulation) append(entity string, erase bool) {
	s.events++
	id, st := fmt.Sprintf("event %d of %s", s.events, entity), journal.Stream{Shard: journal.Shard{Type: "order"}, ID: entity}
	events, err := s.orders.EncodeEvents(id)
	s.check(err)
	token, err := s.store.Claim(s.t.Context(), st.Shard, s.generation, 1, "writer")
	s.check(err)
	a := journal.Append{Stream: st, Token: token, Events: events, Time: time.Now()}
	s.locked(func() {
		a.Expected = s.seqs[entity]
		if erase {
			a.Forget, s.required[entity] = a.Expected > 0, nil
		}
		s.seqs[entity], s.required[entity] = a.Expected+1, append(slices.Clip(s.required[entity]), id)
	})
	s.check(s.store.Append(s.t.Context(), []journal.Append{a})[0].Err)
	s.shared.Bell.Ring(st.Slice())
}

// copy copies the journal once or twice, and sometimes writes events in between.
func (s *simulation) copy() {
	s.stop(s.random.IntN(4) == 0)
	for range 1 + s.random.IntN(2) {
		row, err := s.store.ReadClaim(s.t.Context(), "shop")
		s.check(err)
		_, _, err = s.store.SwapClaim(s.t.Context(), "shop", row.Version, journal.Claim{Generation: s.generation})
		s.check(err)
		target := &loggedStore{Store: memory.New()}
		_, err = archive.Copy(s.t.Context(), s.store, target, archive.Options{})
		s.check(err)
		_, err = archive.Resume(s.t.Context(), target)
		s.check(err)
		s.store, s.generation = target, s.generation+2
		if s.random.IntN(2) == 0 {
			s.write()
		}
	}
	s.start()
}

// backUp takes a backup while the node runs.
func (s *simulation) backUp() {
	synctest.Wait()
	writes := s.store.logged()
	s.locked(func() { s.backup = &backup{s.clone(), writes, completion{s.node, time.Now()}} })
}

func (s *simulation) restore() {
	if s.backup == nil {
		return
	}
	s.stop(false)
	s.store = &loggedStore{Store: memory.New()}
	for _, w := range s.backup.writes {
		s.store.write(w)
	}
	s.model, s.crashes[s.backup.taken.node] = s.backup.clone(), s.backup.taken.at
	s.generation++
	s.start()
}
