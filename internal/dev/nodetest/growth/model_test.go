//go:build system

package growth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	// tally counts how often each operation has been applied.
	tally struct {
		Padding string
		Counts  map[int]int
	}
	count struct {
		Operation      int
		Reject, Modify bool
	}
)

func (t tally) apply(c count) tally {
	if t.Counts == nil {
		t = tally{strings.Repeat("x", 60_000), map[int]int{}}
	}
	t.Counts[c.Operation]++
	return t
}

func (t tally) decide(c count) ([]count, error) {
	if !c.Reject {
		return []count{c}, nil
	}
	if c.Modify && t.Counts != nil {
		t.Counts[-1]++
	}
	return nil, sharding.Reject("no")
}

// flakyStore is slow enough for batches to form. Some operations fail, and some writes lose their result.
type flakyStore struct {
	*memory.Store

	mu     sync.Mutex
	random *rand.Rand
}

func (s *flakyStore) fails() bool {
	time.Sleep(time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(150) == 0
}

func (s *flakyStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	results, err := make([]journal.Result, len(batch)), journal.ErrUnavailable
	if !s.fails() {
		results, err = s.Store.Append(ctx, batch), journal.ErrUnknown
		if !s.fails() {
			return results
		}
	}
	for i := range results {
		results[i] = journal.Result{Err: err}
	}
	return results
}

func (s *flakyStore) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	if s.fails() {
		return journal.ErrUnavailable
	}
	err := s.Store.AppendAtomic(ctx, batch)
	if s.fails() {
		return journal.ErrUnknown
	}
	return err
}

func (s *flakyStore) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	if s.fails() {
		return journal.Command{}, false, journal.ErrUnavailable
	}
	return s.Store.Command(ctx, st, id)
}

func (s *flakyStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	if s.fails() {
		return journal.Page{}, journal.ErrUnavailable
	}
	return s.Store.Read(ctx, st, after, limit)
}

// tallyModel runs operations, and predicts the states of three entities.
type tallyModel struct {
	*testing.T

	node *holdfast.Node
	add  sharding.Method[count, int]
	want [3]map[int]int
	// operations can be repeated, because each has a command ID.
	operations []func(repeated bool)
}

// plan adds a command or a transaction, which may be rejected at any step.
func (m *tallyModel) plan(random *rand.Rand) {
	n, rejected := len(m.operations), false
	ids := make([]int, max(1, random.IntN(5)))
	requests := make([]count, len(ids))
	for i := range ids {
		ids[i], requests[i] = random.IntN(len(m.want)), count{n, random.IntN(8) == 0, random.IntN(3) == 0}
		rejected = rejected || requests[i].Reject
	}

	for _, id := range ids {
		if !rejected {
			m.want[id][n]++
		}
	}

	ctx := sharding.CommandID(m.Context(), fmt.Sprint(n))
	call := func() error {
		if len(ids) == 1 {
			_, err := m.add.Ask(ctx, m.node, fmt.Sprint(ids[0]), requests[0])
			return err
		}
		var steps []sharding.Step
		for i, id := range ids {
			steps = append(steps, m.add.On(fmt.Sprint(id), requests[i], nil))
		}
		return persistence.Transact(ctx, m.node, steps...)
	}
	m.operations = append(m.operations, func(repeated bool) {
		err := call()
		if repeated && errors.Is(err, persistence.ErrReplyErased) {
			return
		}
		if (rejected && sharding.CodeOf(err) != sharding.Rejected) || (!rejected && err != nil) {
			m.Errorf("operation %d: got %v, want a rejection: %t", n, err, rejected)
		}
	})
}

// Large states contain exactly the accepted operations since their erasure, in memory and in the store.
func TestLargeStatesMatchModel(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			memnet.Run(t, func(t *testing.T, lan *memnet.LAN) { runTallies(t, lan, seed) })
		})
	}
}

func runTallies(t *testing.T, lan *memnet.LAN, seed uint64) {
	typ := persistence.NewType("tally", tally.apply)
	typ.Shards, typ.KeepEvents = 2, time.Duration(seed%2)*20*time.Second
	none := func(tally) int { return 0 }
	m := &tallyModel{T: t, add: persistence.Handle(typ, "add", tally.decide, none), want: [3]map[int]int{{}, {}, {}}}
	erase := persistence.Erase(typ, "erase", func(tally, int) ([]count, error) { return nil, nil }, none)
	read := persistence.Query(typ, "read", func(t tally, _ int) (map[int]int, error) { return t.Counts, nil })
	ctx, random := t.Context(), rand.New(rand.NewPCG(seed, 0))
	store := &flakyStore{Store: memory.New(), random: rand.New(rand.NewPCG(seed, 1))}
	check := (&meter{T: t}).check
	var err error
	m.node, err = holdfast.Start(lan.On(ctx), holdfast.Config{
		Cluster: "growth", Entities: []sharding.Entity{typ}, Journal: store, Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
	})
	check(err)
	defer func() { check(m.node.Shutdown(ctx)) }()

	for round := range 100 {
		var calls sync.WaitGroup
		for range 16 {
			m.plan(random)
			next, earlier := m.operations[len(m.operations)-1], m.operations[random.IntN(len(m.operations))]
			calls.Go(func() { next(false) })
			if random.IntN(5) == 0 {
				calls.Go(func() { earlier(true) })
			}
		}

		if round%7 == 0 {
			time.Sleep(5 * time.Millisecond)
			services.Of(m.node).Gate.Memory().ReleaseSpares()
		}
		calls.Wait()
		for i, want := range m.want {
			id := fmt.Sprint(i)
			got, err := read.Ask(ctx, m.node, id, 0)
			check(err)
			stored, err := typ.Load(ctx, store.Store, id)
			check(err)
			if !maps.Equal(got, want) || !maps.Equal(stored.State.Counts, want) {
				t.Fatalf("round %d, entity %s: got %v in memory and %v in the store, want %v", round, id, got, stored.State.Counts, want)
			}
			if random.IntN(60) == 0 {
				_, err = erase.Ask(sharding.CommandID(ctx, fmt.Sprint("erase-", round)), m.node, id, 0)
				check(err)
				clear(want)
			}
		}
	}
}
