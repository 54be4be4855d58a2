package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestTransferredEntityIsNotReloaded(t *testing.T) {
	for name, handoff := range map[string]sharding.Handoff{"transfer": sharding.HandoffTransfer, "buffer": sharding.HandoffBuffer} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const entities, events = 50, 20
				b, mem := oneShardBank(), memory.New()
				b.accounts.Handoff, b.accounts.SnapshotEvery = handoff, -1
				stores := []*faulty{{Journal: mem}, {Journal: mem}}
				c, nodes := newCluster(t, b.accounts, stores[0], stores[1])
				c.assign(nodes[0])
				ctx := withinAMinute(t)
				key := func(i int) context.Context { return sharding.CommandID(ctx, fmt.Sprint("key-", i)) }
				for i := range entities {
					for k := range events {
						ctx := ctx
						if k == 0 {
							ctx = key(i)
						}
						shardtest.MustAsk(ctx, t, b.deposit, nodes[1], fmt.Sprint("e", i), Deposit{1})
					}
				}

				c.move(nodes[1])
				for i := range entities {
					got, err := b.deposit.Ask(ctx, nodes[0], fmt.Sprint("e", i), Deposit{1})
					if err != nil || got.Balance != events+1 {
						t.Fatalf("e%d: got %+v, %v, want %d", i, got, err, events+1)
					}
				}

				s := nodes[1].Stats()["account"]
				want := entities * events
				if handoff == sharding.HandoffTransfer {
					want = entities // the last of each, to see that it is the last
				}
				if stores[1].read != want || (handoff == sharding.HandoffTransfer && s.Adopted != entities) {
					t.Errorf("got %d events read and %d entities taken up, want %d events", stores[1].read, s.Adopted, want)
				}

				// Commands of before are still known, and nothing ran twice.
				for i := range entities {
					got, err := b.deposit.Ask(key(i), nodes[0], fmt.Sprint("e", i), Deposit{1})
					if err != nil || got.Balance != 1 {
						t.Fatalf("e%d: got %+v, %v, want the reply of the first time, 1", i, got, err)
					}
					r, err := b.accounts.Load(ctx, mem, fmt.Sprint("e", i))
					if err != nil || r.State.Balance != events+1 || r.Seq != events+1 {
						t.Fatalf("e%d: got %+v, %v in the journal, want %d", i, r, err, events+1)
					}
				}
			})
		})
	}
}

// exportOf returns what an entity in memory hands over.
func exportOf(t *testing.T, n *node, id string) []byte {
	t.Helper()
	c, ok := n.live[id].(sharding.Carrier)
	if !ok {
		t.Fatalf("got a %T, want a Carrier", n.live[id])
	}
	state, err := c.Export(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return state
}

// resume makes an entity of what was handed over, as a region does.
func (n *node) resume(t *testing.T, id string, state []byte) (used bool) {
	t.Helper()
	c, ok := n.def.New().(sharding.Carrier)
	if !ok {
		t.Fatal("the behaviour is no Carrier")
	}

	used, err := c.Resume(t.Context(), &sharding.Activation{ID: id, Assignment: &sharding.Assignment{
		Type: n.def.Name, Shard: n.shard(id), Generation: 1, Epoch: n.epoch, Node: n.name,
		Valid: func() bool { return !n.invalid }, StopShard: func(error) {},
	}}, state)
	if err != nil {
		t.Fatalf("got %v, want what is of no use to be loaded", err)
	}
	if used {
		n.live[id] = c
	}
	return used
}

func TestTransferredStateMustMatchJournal(t *testing.T) {
	replace := func(old, next string) func(*testing.T, *bank, *faulty, []byte) []byte {
		return func(t *testing.T, _ *bank, _ *faulty, b []byte) []byte {
			t.Helper()
			if !strings.Contains(string(b), old) {
				t.Fatalf("got %q, want %q in it", b, old)
			}
			return []byte(strings.Replace(string(b), old, next, 1))
		}
	}
	for name, c := range map[string]struct {
		change func(t *testing.T, b *bank, store *faulty, state []byte) []byte
		used   bool
		want   int
	}{
		"as it was": {func(_ *testing.T, _ *bank, _ *faulty, b []byte) []byte { return b }, true, 30},
		"an owner in between wrote": {func(t *testing.T, b *bank, store *faulty, state []byte) []byte {
			t.Helper()
			b.mustDeposit(t, newNode(t, "between", b.accounts, store, 2), "a", 5, 35)
			return state
		}, false, 35},
		"it is of fewer events": {replace("\x03\x00", "\x02\x00"), false, 30},
		"it is of more events":  {replace("\x03\x00", "\x04\x00"), false, 30},
		"of another version":    {replace("\x01\x80\x00", "\x01\x87\x00"), false, 30},
		"of another format":     {replace("\x01\x80\x00", "\x02\x80\x00"), false, 30},
		"torn":                  {replace("}", ""), false, 30},
		"empty":                 {func(*testing.T, *bank, *faulty, []byte) []byte { return nil }, false, 30},
		"the store does not answer": {func(_ *testing.T, _ *bank, store *faulty, b []byte) []byte {
			store.claim = func() error { store.claim = nil; return journal.ErrUnavailable }
			return b
		}, false, 30},
	} {
		t.Run(name, func(t *testing.T) {
			b, store := newBank(), &faulty{Journal: memory.New()}
			b.accounts.Handoff = sharding.HandoffTransfer
			old := newNode(t, "old", b.accounts, store, 1)
			for i := range 3 {
				b.mustDeposit(t, old, "a", 10, 10*(i+1))
			}
			state := c.change(t, b, store, exportOf(t, old, "a"))
			next := newNode(t, "next", b.accounts, store, 3)
			if used := next.resume(t, "a", state); used != c.used {
				t.Errorf("got used %v, want %v", used, c.used)
			}
			b.mustDeposit(t, next, "a", 1, c.want+1)
			b.mustDeposit(t, newNode(t, "last", b.accounts, store, 4), "a", 1, c.want+2)
		})
	}
}

func TestUncertainEntityIsNotTransferred(t *testing.T) {
	b, store, n := bankAtNode(t)
	b.mustDeposit(t, n, "a", 10, 10)
	a := n.live["a"]
	store.fault = failWith(journal.ErrUnknown)
	_, err := b.deposit.Ask(t.Context(), n, "a", Deposit{1})
	wantCode(t, err, sharding.Lost)
	n.live["a"] = a
	if got := exportOf(t, n, "a"); got != nil {
		t.Errorf("got %q of an entity whose last write is in doubt, want nothing", got)
	}
}

func TestDurableStateIsTransferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type cart struct{ Items []string }
		typ := persistence.NewState[cart]("account")
		typ.Shards, typ.Handoff = 1, sharding.HandoffTransfer
		put := persistence.Update(typ, "put", func(c cart, item string) (cart, error) {
			if item == "" {
				return c, errShort
			}
			return cart{append(slices.Clip(c.Items), item)}, nil
		}, func(c cart) int { return len(c.Items) })
		mem := memory.New()
		c, nodes := newCluster(t, typ, mem, mem)
		c.assign(nodes[0])
		ctx := withinAMinute(t)
		for i := range 6 {
			got, err := put.Ask(ctx, nodes[0], "a", "pear")
			if err != nil || got != i+1 {
				t.Fatalf("got %d, %v, want %d", got, err, i+1)
			}
			if _, err := put.Ask(ctx, nodes[1], "a", ""); !errors.Is(err, errShort) {
				t.Fatalf("got %v, want the refusal", err)
			}
			c.move(nodes[(i+1)%2])
		}

		if s0, s1 := nodes[0].Stats()["account"], nodes[1].Stats()["account"]; s0.Adopted+s1.Adopted != 5 {
			t.Errorf("got %d and %d entities taken up, want one for each move but the last", s0.Adopted, s1.Adopted)
		}
	})
}

func TestAtAHandoffAnEntityStoresASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, mem := oneShardBank(), memory.New()
		b.accounts.SnapshotAtStop = 3
		stores := []*faulty{{Journal: mem}, {Journal: mem}}
		c, nodes := newCluster(t, b.accounts, stores[0], stores[1])
		c.assign(nodes[0])
		ctx := withinAMinute(t)
		for range 5 {
			shardtest.MustAsk(ctx, t, b.deposit, nodes[0], "a", Deposit{1})
		}

		c.move(nodes[1])
		if got, err := b.deposit.Ask(ctx, nodes[0], "a", Deposit{1}); err != nil || got.Balance != 6 {
			t.Fatalf("got %+v, %v, want 6", got, err)
		}
		if stores[1].read != 0 {
			t.Errorf("got %d events read by the new owner, want none: the old one stored a snapshot", stores[1].read)
		}
	})
}

func TestDurableProxyNeedsNoStore(t *testing.T) {
	b := newBank()
	def := sharding.Proxy(b.accounts).Definition().WithDefaults()
	if err := def.Validate(); err != nil || !def.Proxy || def.Methods["deposit"] == nil {
		t.Errorf("got %v and %+v, want a definition to call by", err, def)
	}
	if _, ok := sharding.Proxy(b.accounts).(persistence.Bindable); ok {
		t.Error("got a type to bind to a store, want one that needs none")
	}
}
