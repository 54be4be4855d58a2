package persistence_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// held is a store that keeps appends waiting until they are let through.
type held struct {
	journal.Journal
	mu sync.Mutex
	// through is closed when appends need not wait.
	through chan struct{}
	// sizes has the number of appends of each write.
	sizes []int
	// fault may answer a write in place of the store.
	fault func(batch []journal.Append, write func() []journal.Result) []journal.Result
}

func (h *held) hold() (release func()) {
	through := make(chan struct{})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.through = through
	return func() { close(through) }
}

func (h *held) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	h.mu.Lock()
	through, fault := h.through, h.fault
	h.sizes = append(h.sizes, len(batch))
	h.mu.Unlock()
	<-through
	write := func() []journal.Result { return h.Journal.Append(ctx, batch) }
	if fault == nil {
		return write()
	}
	return fault(batch, write)
}

func failAll(batch []journal.Append, err error) []journal.Result {
	out := make([]journal.Result, len(batch))
	for i := range out {
		out[i].Err = err
	}
	return out
}

// order is a call of the tests below. Without an amount it reads the balance.
type order struct {
	id     string
	amount int
	query  bool
}

// outcome is what its caller gets.
type outcome struct {
	balance Balance
	code    sharding.Code
	refusal string
}

func (b *bank) do(ctx context.Context, r sharding.Router, entity string, o order) outcome {
	var out outcome
	var err error
	switch {
	case o.query:
		out.balance, err = b.balance.Ask(ctx, r, entity, struct{}{})
	case o.id != "":
		out.balance, err = b.deposit.Ask(sharding.CommandID(ctx, o.id), r, entity, Deposit{o.amount})
	default:
		out.balance, err = b.deposit.Ask(ctx, r, entity, Deposit{o.amount})
	}
	out.code = sharding.CodeOf(err)
	if refusal, ok := sharding.AsRefusal(err); ok {
		out.refusal = refusal.Code
	}
	return out
}

// together gives an entity calls while it waits for the store, so that they are queued in
// this order, and returns what each caller got.
func (b *bank) together(t *testing.T, store *held, r sharding.Router, entity string, orders []order) []outcome {
	t.Helper()
	out := make([]outcome, len(orders))
	release := store.hold()
	var wg sync.WaitGroup
	for i, o := range orders {
		wg.Go(func() { out[i] = b.do(withinAMinute(t), r, entity, o) })
		synctest.Wait()
	}
	release()
	wg.Wait()
	return out
}

func TestQueuedCommandsShareOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := oneShardBank(), &held{Journal: memory.New()}
		store.hold()()
		c, nodes := newCluster(t, b.accounts, store, memory.New())
		c.assign(nodes[0])
		b.do(withinAMinute(t), nodes[0], "a", order{amount: 1})
		store.sizes = nil
		var orders []order
		var want []outcome
		for i := range 20 {
			orders = append(orders, order{amount: 1})
			want = append(want, outcome{balance: Balance{Balance: i + 2}})
		}

		for _, n := range nodes { // the owner, and over the wire
			if got := b.together(t, store, n, "a", orders); !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			for i := range want {
				want[i].balance.Balance += len(orders)
			}
		}

		if want := []int{1, 19, 1, 19}; !reflect.DeepEqual(store.sizes, want) {
			t.Errorf("got writes of %v appends, want %v", store.sizes, want)
		}
	})
}

// TestBatchEqualsSequentialCommands draws calls, with all kinds of outcomes, and
// whether the store takes what it gets.
func TestBatchEqualsSequentialCommands(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(slowtest.Size(25, 100)) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			b, store, plain := oneShardBank(), &held{Journal: memory.New()}, memory.New()
			b.accounts.SnapshotEvery = 1 + rnd.IntN(20)
			store.hold()()
			c, nodes := newCluster(t, b.accounts, store)
			c.assign(nodes[0])
			alone, one := newCluster(t, b.accounts, plain)
			alone.assign(one[0])
			away := rnd.IntN(3) == 0
			store.fault = func(batch []journal.Append, write func() []journal.Result) []journal.Result {
				if away && len(batch) > 1 {
					return failAll(batch, journal.ErrUnavailable)
				}
				return write()
			}
			amounts := []int{1, 2, 3, 4, 5, 0, -1, 13, 666} // see Account.Deposit and Apply
			for range 3 {
				orders := make([]order, 1+rnd.IntN(30))
				for i := range orders {
					o := order{amount: amounts[rnd.IntN(len(amounts))], query: rnd.IntN(10) == 0}
					if rnd.IntN(2) == 0 {
						k := rnd.IntN(40) // some come again, perhaps with another amount
						o.id = fmt.Sprint("order-", k)
						o.amount = amounts[k%(len(amounts)-1)] // a repeat that panics finds out too late that it is one
						if rnd.IntN(10) == 0 {
							o.amount = 1 + rnd.IntN(5)
						}
					}
					orders[i] = o
				}

				got := b.together(t, store, nodes[0], "a", orders)
				for i, o := range orders {
					if want := b.do(withinAMinute(t), one[0], "a", o); got[i] != want {
						t.Fatalf("seed %d, %+v: got %+v, want %+v as without a batch", seed, o, got[i], want)
					}
				}
			}

			if got, want := history(t, store), history(t, plain); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: got history %v, want %v", seed, got, want)
			}
		})
	}
}

func history(t *testing.T, store journal.Journal) (events []string) {
	t.Helper()
	page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range page.Events {
		events = append(events, string(e.Payload))
	}
	return events
}

func TestBatchWithUnknownResultRunsOnce(t *testing.T) {
	for _, written := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b, store := oneShardBank(), &held{Journal: memory.New()}
			store.hold()()
			c, nodes := newCluster(t, b.accounts, store)
			c.assign(nodes[0])
			store.fault = func(batch []journal.Append, write func() []journal.Result) []journal.Result {
				if len(batch) == 1 {
					return write()
				}
				if written {
					write()
				}
				return failAll(batch, journal.ErrUnknown)
			}
			orders := []order{{amount: 1}}
			for i := range 10 {
				orders = append(orders, order{id: fmt.Sprint("order-", i), amount: 1})
			}

			orders = append(orders, order{amount: 100})
			got := b.together(t, store, nodes[0], "a", orders)
			last := len(orders) - 1
			var balances []int
			for _, o := range got[:last] {
				balances = append(balances, o.balance.Balance)
			}

			slices.Sort(balances) // Ask repeats commands with an id, in any order
			if want := []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}; !slices.Equal(balances, want) {
				t.Errorf("written %t: got balances %v, want %v", written, balances, want)
			}
			if got[last].code != sharding.Lost {
				t.Errorf("written %t: got %+v, want the order without an id %q", written, got[last], sharding.Lost)
			}

			want := last
			if written {
				want += 100
			}
			if got := b.do(withinAMinute(t), nodes[0], "a", order{query: true}); got.balance.Balance != want {
				t.Errorf("written %t: got %+v, want a balance of %d", written, got, want)
			}
		})
	}
}
