package persistence_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// cluster is nodes with one shard, which the test assigns by hand. Their sessions are always
// valid: these tests are about what the journal does when that is wrong.
type cluster struct {
	*shardtest.World

	released chan placement.Op
}

var theShard = placement.Key{Type: "account"}

// newCluster starts nodes that host the type on the stores given. A shard that one releases
// goes where it moves, or back to it.
func newCluster(t *testing.T, typ persistence.Bindable, stores ...journal.Journal) (*cluster, []*shardtest.Node) {
	t.Helper()
	c := &cluster{World: shardtest.Empty(t), released: make(chan placement.Op, 100)}
	c.ByHand = true
	c.Leader = func(n *shardtest.Node, ops []placement.Op) error {
		c.Apply(ops...)
		for _, op := range ops {
			c.released <- op
			c.Apply(placement.Op{Kind: placement.Assign, Key: op.Key, Node: cmp.Or(c.Row(op.Key).To, n.ID)})
		}
		return nil
	}
	for _, store := range stores {
		c.Start(shardtest.Setup{Entities: []sharding.Entity{typ.BindStore(store, persistence.BindOptions{})}})
	}
	return c, c.Nodes
}

func (c *cluster) assign(n *shardtest.Node) { c.Assign(theShard, n) }

// move hands the shard to a node in good order.
func (c *cluster) move(to *shardtest.Node) { c.MoveNow(theShard, to) }

// drop takes everything from a node, as the table does when its session is over.
func (c *cluster) drop(n *shardtest.Node) { c.Expire(n) }

func withinAMinute(t *testing.T) context.Context {
	t.Helper()
	return within(t, time.Minute)
}

// claimed writes to a shard of a store as a tool does, which has claimed it at an epoch.
func claimed(t *testing.T, store journal.Journal, sh journal.Shard, epoch uint64) (write func(id string, a journal.Append)) {
	t.Helper()
	token, err := store.Claim(t.Context(), sh, 1, epoch, "a tool")
	if err != nil {
		t.Fatal(err)
	}
	return func(id string, a journal.Append) {
		t.Helper()
		a.Stream, a.Token = journal.Stream{Shard: sh, ID: id}, token
		if r := store.Append(t.Context(), []journal.Append{a}); r[0].Err != nil {
			t.Fatal(r[0].Err)
		}
	}
}

func oneShardBank() *bank {
	b := newBank()
	b.accounts.Shards = 1
	return b
}

func TestRegionRecoversFromPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := oneShardBank(), memory.New()
		c, nodes := newCluster(t, b.accounts, store, store)
		c.assign(nodes[0])
		for _, n := range nodes { // the owner, and over the wire
			_, err := b.deposit.Ask(withinAMinute(t), n, "a", Deposit{666})
			wantCode(t, err, sharding.Failed)
			_, err = b.withdraw.Ask(withinAMinute(t), n, "a", Withdraw{1_000})
			if !errors.Is(err, errShort) || sharding.CodeOf(err) != sharding.Rejected {
				t.Fatalf("got %v, want the refusal", err)
			}
			shardtest.MustAsk(withinAMinute(t), t, b.deposit, n, "a", Deposit{1})
		}

		got, err := b.balance.Ask(withinAMinute(t), nodes[1], "a", struct{}{})
		if err != nil || got.Balance != 2 {
			t.Fatalf("got %+v %v, want 2", got, err)
		}
	})
}

func TestFencedShardRestartsAtNewEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := oneShardBank(), memory.New()
		c, nodes := newCluster(t, b.accounts, store)
		c.assign(nodes[0])
		shardtest.MustAsk(withinAMinute(t), t, b.deposit, nodes[0], "a", Deposit{10})
		// Somebody claims the shard behind the table's back.
		c.Apply()
		epoch := c.Index()
		if _, err := store.Claim(t.Context(), journal.Shard{Type: "account"}, 1, epoch, "stranger"); err != nil {
			t.Fatal(err)
		}

		got, err := b.deposit.Ask(withinAMinute(t), nodes[0], "a", Deposit{5})
		if err != nil || got.Balance != 15 {
			t.Fatalf("got %+v %v, want 15 in the end", got, err)
		}
		select {
		case op := <-c.released:
			if op.Epoch >= epoch {
				t.Errorf("released epoch %d, want one older than the claim's %d", op.Epoch, epoch)
			}
		default:
			t.Error("the shard was not released")
		}
	})
}

func TestAskWithAnIDRidesOutAWriteInDoubt(t *testing.T) {
	for _, written := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := oneShardBank()
			mem := memory.New()
			store := &faulty{Journal: mem}
			c, nodes := newCluster(t, b.accounts, store, mem)
			c.assign(nodes[0])
			for i, n := range nodes { // from the owner, and from the other node
				store.fault = func(_ context.Context, call func() []journal.Result) []journal.Result {
					if written {
						call()
					}
					return []journal.Result{{Err: journal.ErrUnknown}}
				}
				ctx := sharding.CommandID(withinAMinute(t), fmt.Sprint("key-", i))
				got, err := b.deposit.Ask(ctx, n, "a", Deposit{10})
				if want := 10 * (i + 1); err != nil || got.Balance != want {
					t.Fatalf("written %v, node %d: got %+v %v, want %d", written, i, got, err, want)
				}
			}
		})
	}
}

func TestCommandIDIsRunOnceAcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := oneShardBank(), memory.New()
		c, nodes := newCluster(t, b.accounts, store, store)
		c.assign(nodes[0])
		ctx := sharding.CommandID(withinAMinute(t), "key")
		for round := range 4 {
			got, err := b.deposit.Ask(ctx, nodes[0], "a", Deposit{10})
			if err != nil || got.Balance != 10 {
				t.Fatalf("round %d: got %+v %v, want the first reply, 10", round, got, err)
			}
			shardtest.MustAsk(withinAMinute(t), t, b.deposit, nodes[1], "a", Deposit{1})
			// The owner's session runs out, as the table sees it.
			owner, other := nodes[round%2], nodes[(round+1)%2]
			c.drop(owner)
			c.assign(other)
		}

		got, err := b.balance.Ask(withinAMinute(t), nodes[0], "a", struct{}{})
		if err != nil || got.Balance != 14 {
			t.Fatalf("got %+v %v, want 14", got, err)
		}
	})
}
