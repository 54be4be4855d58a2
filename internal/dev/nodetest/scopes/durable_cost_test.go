//go:build !race

package scopes_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// countedStore counts the operations that entities use. Like PostgreSQL, it loads an entity with one operation.
type countedStore struct {
	journal.Journal

	reads, writes atomic.Int64
}

func (s *countedStore) Self() journal.Streams { return s }

func (s *countedStore) Load(ctx context.Context, st journal.Stream) (journal.Head, error) {
	page, err := s.Read(ctx, st, 0, 0) // the test loads no entity with a snapshot
	return journal.Head{Page: page}, err
}

func (s *countedStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.reads.Add(1)
	return s.Journal.Read(ctx, st, after, limit)
}

func (s *countedStore) Snapshot(ctx context.Context, st journal.Stream) (journal.Snapshot, bool, error) {
	s.reads.Add(1)
	return s.Journal.Snapshot(ctx, st)
}

func (s *countedStore) Command(ctx context.Context, st journal.Stream, id string) (journal.Command, bool, error) {
	s.reads.Add(1)
	return s.Journal.Command(ctx, st, id)
}

func (s *countedStore) Claim(ctx context.Context, sh journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	s.writes.Add(1)
	return s.Journal.Claim(ctx, sh, generation, epoch, owner)
}

func (s *countedStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.writes.Add(1)
	return s.Journal.Append(ctx, batch)
}

// These calls make up most of a service's load, so a feature must not add to their cost unnoticed. A cold read
// includes the eviction of another entity.
func TestCostOfDurableCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const runs = 500
		accounts := persistence.NewType("account", func(sum, n int) int { return sum + n })
		accounts.Shards, accounts.Passivation.MaxEntities = 1, 1
		deposit := persistence.Handle(accounts, "deposit", func(_, n int) ([]int, error) { return []int{n}, nil }, func(int) int { return 0 })
		balance := persistence.Query(accounts, "balance", func(sum, _ int) (int, error) { return min(sum, 1), nil })
		store := &countedStore{Journal: memory.New()}
		w := shardtest.New(t, 2, accounts.BindStore(store, persistence.BindOptions{}))
		ids := make([]string, runs)
		for i := range ids {
			ids[i] = strconv.Itoa(i)
			shardtest.MustAsk(t.Context(), t, deposit, w.Nodes[0], ids[i], 1)
			synctest.Wait()
		}

		warm, commands := ids[runs-1:], 1000
		for _, tt := range []struct {
			name                       string
			method                     sharding.Method[int, int]
			node                       int
			ids                        []string
			allocations, reads, writes int64
		}{
			{"local read", balance, 0, warm, 1, 0, 0},
			{"forwarded read", balance, 1, warm, byGo(21, 24), 0, 0},
			{"local command", deposit, 0, warm, byGo(22, 25), 0, 1},
			{"forwarded command", deposit, 1, warm, byGo(42, 46), 0, 1},
			{"cold read", balance, 0, ids[:runs-1], 21, 1, 0},
		} {
			store.reads.Store(0)
			store.writes.Store(0)
			got := testing.AllocsPerRun(runs-1, func() { // it adds one run
				ctx := t.Context()
				commands++
				if tt.writes > 0 {
					ctx = sharding.CommandID(ctx, strconv.Itoa(commands))
				}
				if _, err := tt.method.Ask(ctx, w.Nodes[tt.node], tt.ids[commands%len(tt.ids)], 1); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			})
			if int64(got) > tt.allocations {
				t.Errorf("%s: got %v allocations, want at most %d", tt.name, got, tt.allocations)
			}
			if reads, writes := store.reads.Load(), store.writes.Load(); reads != runs*tt.reads || writes != runs*tt.writes {
				t.Errorf("%s: got %d reads and %d writes in %d calls, want %d and %d for each", tt.name, reads, writes, runs, tt.reads, tt.writes)
			}
		}
	})
}
