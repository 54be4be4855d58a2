package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// reads counts the calls that read streams, and lets them fail.
type reads struct {
	journal.Journal

	n    atomic.Int64
	fail atomic.Bool
}

func (r *reads) Snapshot(ctx context.Context, s journal.Stream) (journal.Snapshot, bool, error) {
	r.n.Add(1)
	if r.fail.Load() {
		return journal.Snapshot{}, false, journal.ErrUnavailable
	}
	return r.Journal.Snapshot(ctx, s)
}

func (r *reads) Read(ctx context.Context, s journal.Stream, after uint64, limit int) (journal.Page, error) {
	r.n.Add(1)
	return r.Journal.Read(ctx, s, after, limit)
}

var errOpen = sharding.Reject("account-open")

// opened is a bank whose accounts are created by a deposit into one that is empty.
type opened struct {
	*bank

	open sharding.Method[Deposit, Balance]
	runs atomic.Int64
}

func newOpened() *opened {
	b := &opened{bank: newBank()}
	b.open = persistence.Handle(b.accounts, "open", func(a Account, d Deposit) ([]Deposited, error) {
		b.runs.Add(1)
		if a.Balance > 0 {
			return nil, errOpen
		}
		return a.Deposit(d)
	}, Account.Statement)
	persistence.Creates(b.accounts, b.open)
	return b
}

func TestCreatesSkipsInitialRead(t *testing.T) {
	b, store := newOpened(), &reads{Journal: memory.New()}
	w := shardtest.New(t, 1, b.accounts.BindStore(store, persistence.BindOptions{}))
	n := w.Nodes[0]
	if got := shardtest.MustAsk(t.Context(), t, b.open, n, "a", Deposit{5}); got.Balance != 5 || store.n.Load() != 0 || b.runs.Load() != 1 {
		t.Errorf("got a balance of %d after %d reads and %d runs, want 5 after none and one", got.Balance, store.n.Load(), b.runs.Load())
	}
	if got := shardtest.MustAsk(t.Context(), t, b.deposit, n, "a", Deposit{1}); got.Balance != 6 {
		t.Errorf("the next deposit: got a balance of %d, want 6", got.Balance)
	}
}

// Whatever the journal has of the entity, the command gets the answer that it would get if the
// entity had been read first.
func TestCreatesSeesExistingState(t *testing.T) {
	slowtest.Skip(t)
	for name, test := range map[string]struct {
		before []int
		id     string
		open   int
		want   int
		err    error
	}{
		"there is an account":             {before: []int{3, 4}, open: 5, want: 7, err: errOpen},
		"one that is empty again":         {before: []int{3, -3}, open: 5, want: 5},
		"the same with an id":             {before: []int{3, -3}, id: "again", open: 5, want: 5},
		"an account, and the same order":  {before: []int{3}, id: "first", open: 3, want: 3},
		"nothing, and the order does":     {open: 0, want: 0},
		"nothing, and the order is wrong": {open: -1, want: 0, err: errAmount},
		"the same with its id":            {id: "wrong", open: -1, want: 0, err: errAmount},
	} {
		t.Run(name, func(t *testing.T) {
			b, store := newOpened(), memory.New()
			w := shardtest.New(t, 1, b.accounts.BindStore(store, persistence.BindOptions{}))
			for i, n := range test.before {
				if i == 0 {
					shardtest.MustAsk(sharding.CommandID(t.Context(), "first"), t, b.open, w.Nodes[0], "a", Deposit{n})
				} else if n > 0 {
					shardtest.MustAsk(t.Context(), t, b.deposit, w.Nodes[0], "a", Deposit{n})
				} else {
					shardtest.MustAsk(t.Context(), t, b.withdraw, w.Nodes[0], "a", Withdraw{-n})
				}
			}

			w.Stop(w.Nodes[0])
			next := shardtest.Empty(t)
			next.Generation = 2
			n := next.Start(shardtest.Setup{Entities: []sharding.Entity{b.accounts.BindStore(store, persistence.BindOptions{})}})
			next.Place()
			ctx := t.Context()
			if test.id != "" {
				ctx = sharding.CommandID(ctx, test.id)
			}

			for range 2 { // also when it is in memory
				got, err := b.open.Ask(ctx, n, "a", Deposit{test.open})
				if !errors.Is(err, test.err) || (err == nil && got.Balance != test.want) {
					t.Errorf("got %+v %v, want a balance of %d or %v", got, err, test.want, test.err)
				}
				if test.id == "" && test.err == nil && test.open > 0 {
					break // it would be another order
				}
			}

			if got := shardtest.MustAsk(t.Context(), t, b.balance, n, "a", struct{}{}); got.Balance != test.want {
				t.Errorf("the account has %d, want %d", got.Balance, test.want)
			}
		})
	}
}

// The reminder of the order that there is stays, whatever the new order says and although the
// store cannot be read just then.
func TestCreatesKeepsReminders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, store := newOrders(), &reads{Journal: memory.New()}
		place := persistence.HandleResult(o.Type, "place", func(_ context.Context, r persistence.Result[Order], in time.Duration) ([]OrderEvent, error) {
			if r.Seq > 0 {
				return nil, errOpen
			}
			return []OrderEvent{{Due: r.Now.Add(in)}}, nil
		}, func(persistence.Result[Order]) struct{} { return struct{}{} })
		persistence.Creates(o.Type, place)
		o.PassivateAfter = time.Second
		c, nodes := newCluster(t, o, store)
		c.assign(nodes[0])
		for _, id := range []string{"a", "b"} {
			shardtest.MustAsk(withinAMinute(t), t, place, nodes[0], id, time.Hour)
		}

		pass(time.Minute) // they are out of memory
		store.fail.Store(true)
		for id, in := range map[string]time.Duration{"a": 2 * time.Hour, "b": time.Second} {
			_, err := place.Ask(t.Context(), nodes[0], id, in)
			wantCode(t, err, sharding.Unavailable)
		}

		store.fail.Store(false)
		pass(time.Minute)
		if got := o.attempts(); got != 0 {
			t.Errorf("after two minutes: got %d attempts, want none", got)
		}

		pass(59 * time.Minute)
		for _, id := range []string{"a", "b"} {
			if got := fmt.Sprint(o.stored(t, store, id)); got != "[cancel]" {
				t.Errorf("after an hour: order %s has done %v, want [cancel]", id, got)
			}
		}
	})
}

func TestOnlyACommandCreates(t *testing.T) {
	b := newBank()
	persistence.Creates(b.accounts, b.balance)
	if err := b.accounts.CallDefinition().Err; !contains(err, `"balance"`, "cannot create") {
		t.Errorf("got %v, want a problem with the method", err)
	}
}
