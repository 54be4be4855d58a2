package persistence_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// hostAlone starts a node that owns all shards of the types. Unlike holdfasttest, it does not check
// the program for mistakes, and lets the test end the node's session.
func hostAlone(t *testing.T, store journal.Journal, o persistence.BindOptions, types ...persistence.Bindable) *shardtest.Node {
	t.Helper()
	o.Shards = 1
	var entities []sharding.Entity
	for _, typ := range types {
		entities = append(entities, typ.BindStore(store, o))
	}
	return shardtest.New(t, 1, entities...).Nodes[0]
}

// The store would accept the write, because no other node has claimed the shard yet.
func TestTransactAfterSessionLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newBooks(), memory.New()
		var node *shardtest.Node
		expire := persistence.Handle(b.tills, "expire", func(_ till, p posting) ([]posting, error) {
			node.SetSession(false)
			return []posting{p}, nil
		}, till.sum)
		node = hostAlone(t, store, persistence.BindOptions{}, b.tills)
		if err := persistence.Transact(within(t, time.Second), node, b.add(aTill, "a", 1), expire.On("b", posting{Amount: 1}, nil)); err == nil {
			t.Error("the transaction succeeded without a session")
		}

		for _, id := range []string{"a", "b"} {
			if got, err := b.tills.Load(t.Context(), store, id); got.Seq != 0 || err != nil {
				t.Errorf("%s: got %d events, %v; want none", id, got.Seq, err)
			}
		}
		node.SetSession(true)
	})
}

// An older program must not replace a state if it would drop fields that a newer one has stored.
func TestTransactWithUnknownFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		if err := change(t, store, 1, func(p *personV2) { p.Lines = []homeV2{{"Ulm", "D"}} }); err != nil {
			t.Fatal(err)
		}
		older, _ := stateOf[personV1]()
		rename := persistence.Update(older, "rename", func(p personV1, name string) (personV1, error) {
			p.Name = name
			return p, nil
		}, func(personV1) bool { return true })
		err := persistence.Transact(withinAMinute(t), hostAlone(t, store, persistence.BindOptions{}, older), rename.On("a", "ben", nil))
		wantCode(t, err, sharding.Unreadable)
		newer, _ := stateOf[personV2]()
		if got, err := newer.Load(t.Context(), store, "a"); err != nil || got.State.Name != "" || got.State.Lines[0].Land != "D" {
			t.Errorf("got %+v, %v; want the state unchanged", got.State, err)
		}
	})
}

// Only small states are copied before a transaction, and only if another entity follows.
func TestTransactRevertsRejectedStep(t *testing.T) {
	for name, key := range map[string]string{"small": "x", "large": strings.Repeat("x", 10<<10)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBooks()
				careless := persistence.Handle(b.ledgers, "careless", func(l ledger, p posting) ([]posting, error) {
					l.add(p)
					return nil, errUncovered
				}, ledger.sum)
				node := hostAlone(t, memory.New(), persistence.BindOptions{}, b.ledgers)
				ctx := withinAMinute(t)
				shardtest.MustAsk(ctx, t, b.post[aLedger], node, "m", posting{key, 5})
				for _, other := range []string{"a", "z", "z"} {
					if err := persistence.Transact(ctx, node, careless.On("m", posting{Amount: 100}, nil), b.add(aLedger, other, 1)); !errors.Is(err, errUncovered) {
						t.Fatalf("got %v, want a rejection", err)
					}
					if got := shardtest.MustAsk(ctx, t, b.sum[aLedger], node, "m", struct{}{}); got != 5 {
						t.Fatalf("after a transaction with %q: got the sum %d, want 5", other, got)
					}
				}
			})
		})
	}
}

func TestTransactNotifiesFollowersAndViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, shared := newBooks(), services.NewWithBell()
		followed := map[string]chan persistence.Appended{"a": make(chan persistence.Appended, 2), "b": make(chan persistence.Appended, 2)}
		node := hostAlone(t, memory.New(), persistence.BindOptions{Services: shared, Followers: func(_, id string) func(persistence.Appended) {
			return func(a persistence.Appended) { followed[id] <- a }
		}}, b.tills)
		woken := map[string]chan struct{}{}
		for id := range followed {
			woken[id] = make(chan struct{}, 1)
			defer shared.Bell.Listen(journal.SliceOf("till", id), woken[id])()
		}
		if err := persistence.Transact(withinAMinute(t), node, b.add(aTill, "a", 1), b.add(aTill, "b", 1)); err != nil {
			t.Fatal(err)
		}

		synctest.Wait()
		for id, appends := range followed {
			if len(appends) != 1 || len(woken[id]) != 1 {
				t.Fatalf("%s: followers got %d notifications and views %d, want 1 each", id, len(appends), len(woken[id]))
			}
			if got := <-appends; got.First != 1 || len(got.Events) != 1 {
				t.Errorf("%s: got %+v, want the first event", id, got)
			}
		}
	})
}

// Otherwise StateAt could show a transaction at one entity, but not yet at another.
func TestTransactEventsShareOneTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newBooks(), memory.New()
		slowly := persistence.Handle(b.tills, "slowly", func(_ till, p posting) ([]posting, error) {
			shardtest.Elapse(time.Second)
			return []posting{p}, nil
		}, till.sum)
		node := hostAlone(t, store, persistence.BindOptions{}, b.tills)
		if err := persistence.Transact(withinAMinute(t), node, slowly.On("a", posting{Amount: 1}, nil), b.add(aTill, "b", 1)); err != nil {
			t.Fatal(err)
		}

		var times []time.Time
		for _, id := range []string{"a", "b"} {
			for e, err := range b.tills.History(t.Context(), store, id, 0) {
				if err != nil {
					t.Fatal(err)
				}
				times = append(times, e.Time)
			}
		}

		if len(times) != 2 || !times[0].Equal(times[1]) {
			t.Errorf("got events at %v, want two at the same time", times)
		}
	})
}

// An erasable entity records its own replies. They must last as long as the transaction's record.
func TestTransactKeepsPartialReplies(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		b, store := newBooks(), memory.New()
		persistence.Erase(b.tills, "erase", func(till, struct{}) ([]posting, error) { return nil, nil }, till.sum)
		node := hostAlone(t, store, persistence.BindOptions{Steady: true}, b.ledgers, b.tills)
		for range 2 {
			var sum int
			ctx := sharding.CommandID(context.Background(), journal.KeepPrefix+"order")
			if err := persistence.Transact(ctx, node, b.add(aLedger, "l", 1), b.post[aTill].On("t", posting{Amount: 7}, &sum)); sum != 7 || err != nil {
				t.Fatalf("got %d, %v; want 7", sum, err)
			}
			shardtest.Elapse(memory.Retention + time.Hour)
			// The store deletes expired records when it writes.
			shardtest.MustAsk(withID(time.Now().String()), t, b.post[aTill], node, "t", posting{Amount: 1})
		}
	})
}
