package persistence_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// Size implements sharding.Sized.
func (a Account) Size() int { return a.Balance }

func TestPassivationLimitsCallOnStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank()
		b.accounts.Shards, b.accounts.PassivateAfter = 1, -1
		b.accounts.Passivation.MaxEntities, b.accounts.Passivation.MaxBytes = 3, 100_000
		var mu sync.Mutex
		var left []string
		persistence.OnStop(b.accounts, func(_ context.Context, r persistence.Result[Account]) {
			mu.Lock()
			defer mu.Unlock()
			left = append(left, fmt.Sprintf("%s %d %d", r.ID, r.State.Balance, r.Seq))
		})
		want := func(want ...string) {
			t.Helper()
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			if !slices.Equal(left, want) {
				t.Errorf("got %q, want %q", left, want)
			}
			left = nil
		}
		c, nodes := newCluster(t, b.accounts, memory.New())
		n := nodes[0]
		c.assign(n)
		put := func(id string, amount int) {
			t.Helper()
			shardtest.MustAsk(t.Context(), t, b.deposit, n, id, Deposit{amount})
		}
		for _, id := range []string{"a", "b", "c", "d"} {
			put(id, 5)
		}

		want("a 5 1")
		put("c", 90_000) // it says that it takes so many bytes
		put("d", 9_000)
		want("b 5 1", "c 90005 2")
		if _, err := b.deposit.Ask(t.Context(), n, "d", Deposit{13}); err == nil {
			t.Error("got no error, want a failure")
		}

		want()
		put("d", 1)
		c.drop(n) // nobody else has it, but this node may not execute it any more
		want()
	})
}

func TestDurableEntityTimerRunsCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank()
		b.accounts.Shards, b.accounts.PassivateAfter = 1, time.Minute
		later := persistence.HandleResult(b.accounts, "later", func(ctx context.Context, _ persistence.Result[Account], d Deposit) ([]Deposited, error) {
			return nil, sharding.StartTimer(ctx, sharding.Timer{Name: "later", After: 10 * time.Second, Method: "deposit", Request: d})
		}, func(r persistence.Result[Account]) int { return r.State.Balance })
		store := memory.New()
		c, nodes := newCluster(t, b.accounts, store)
		c.assign(nodes[0])
		shardtest.MustAsk(t.Context(), t, later, nodes[0], "a", Deposit{7})
		time.Sleep(11 * time.Second)
		synctest.Wait()
		if r, err := b.accounts.Load(t.Context(), store, "a"); err != nil || r.State.Balance != 7 || r.Seq != 1 {
			t.Errorf("got %+v, %v, want the deposit stored by the timer alone", r, err)
		}
	})
}

func TestDurableTypeValidatesPassivation(t *testing.T) {
	b := newBank()
	b.accounts.Passivation = sharding.Passivation{MaxEntities: -1, MaxBytes: -1}
	b.accounts.SnapshotVersion = -1
	persistence.OnStop(b.accounts, nil)
	err := b.accounts.BindStore(memory.New(), persistence.BindOptions{}).Definition().WithDefaults().Validate()
	for _, want := range []string{"MaxEntities is -1", "MaxBytes is -1", "SnapshotVersion", "OnStop has no function"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to mention %q", err, want)
		}
	}
}
