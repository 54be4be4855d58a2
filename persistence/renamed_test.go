package persistence_test

import (
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// newAccount is the type "account" under another name.
func newAccount() (*persistence.Type[Account, Deposited], sharding.Method[Deposit, Balance]) {
	typ := persistence.NewType("konto", Account.Apply)
	typ.Formerly, typ.Shards = "account", 1
	return typ, persistence.Handle(typ, "deposit", Account.Deposit, Account.Statement)
}

func TestRenamedTypeKeepsHistoryAndShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, mem := oneShardBank(), memory.New()
		b.mustDeposit(t, newNode(t, "node-0", b.accounts, mem, 0), "a", 5, 5)
		typ, deposit := newAccount()
		c, nodes := newCluster(t, typ, mem, mem) // whose table has shards of "account"
		c.assign(nodes[0])
		for i, n := range nodes {
			got, err := deposit.Ask(withinAMinute(t), n, "a", Deposit{1})
			if err != nil || got.Balance != 6+i {
				t.Errorf("node %d: got %+v %v, want %d", i, got, err, 6+i)
			}
			if _, err := b.deposit.Ask(withinAMinute(t), n, "a", Deposit{1}); sharding.CodeOf(err) != sharding.UnknownMethod {
				t.Errorf("node %d: got %v, want the old name to find the type", i, err)
			}
			if n.TypeName("konto") != "account" || n.TypeName("other") != "other" {
				t.Errorf("got %q and %q, want account and other", n.TypeName("konto"), n.TypeName("other"))
			}
			if by, before := n.Owner("konto", "a"), n.Owner("account", "a"); by == "" || by != before {
				t.Errorf("got owner %q by the new name and %q by the old one, want one node", by, before)
			}
		}

		if r, err := typ.Load(t.Context(), mem, "a"); err != nil || r.State.Balance != 7 {
			t.Errorf("got %+v %v, want 7", r, err)
		}
	})
}

func TestKitRunsRenamedType(t *testing.T) {
	typ, deposit := newAccount()
	kit := persistencetest.New(t, typ)
	if got, err := deposit.Ask(t.Context(), kit, "a", Deposit{3}); err != nil || got.Balance != 3 {
		t.Errorf("got %+v %v, want 3", got, err)
	}
	kit.Then("a", Deposited{3})
}
