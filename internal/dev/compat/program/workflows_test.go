package program

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// transfer is a workflow of two calls and a step, as releases 2 and 3 brought them.
type transfer struct {
	From, To string
	Amount   int
}

type withdraw struct{ Amount int }

var errShort = sharding.Reject("short-balance")

func (a account) withdraw(w withdraw) ([]deposited, error) {
	if a.Balance < w.Amount {
		return nil, errShort
	}
	return []deposited{{-w.Amount}}, nil
}

// receipt sees what a command did, also when the command is repeated.
type receipt struct{ Asked, Events int }

func newTransfers() (accounts *persistence.Type[account, deposited], transfers *workflow.Type[transfer, string], pay sharding.Method[deposit, int], give sharding.Method[deposit, receipt]) {
	accounts, pay, _ = newAccounts()
	take := persistence.Handle(accounts, "withdraw", account.withdraw, account.balance)
	give = persistence.HandleDone(accounts, "give", func(_ context.Context, r persistence.Result[account], d deposit) ([]deposited, error) {
		return r.State.deposit(d)
	}, func(d persistence.Done[account, deposited, deposit]) receipt {
		return receipt{d.Request.Amount, len(d.Events)}
	})
	persistence.Creates(accounts, pay)
	transfers = workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t transfer) (string, error) {
		if _, err := take.Ask(ctx, w, t.From, withdraw{t.Amount}); err != nil {
			return "", err
		}
		if _, err := pay.Ask(ctx, w, t.To, deposit{t.Amount}); err != nil {
			return "", err
		}
		return workflow.Step(ctx, w, "receipt", func(context.Context) (string, error) { return w.ID(), nil }, workflow.Timeout(time.Minute))
	})
	transfers.Backoff = 50 * time.Millisecond
	return accounts, transfers, pay, give
}

// TestWorkflowsOfANode runs workflows on a node, and reads what they did.
func TestWorkflowsOfANode(t *testing.T) {
	accounts, transfers, pay, give := newTransfers()
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "compat", Name: "one", Entities: []sharding.Entity{accounts, transfers}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Shutdown(context.Background()); err != nil || holdfast.ExitCode(err) != 0 {
			t.Error(err)
		}
	}()
	once := sharding.CommandID(t.Context(), "gift")
	for range 2 {
		if got, err := give.Ask(once, node, "alice", deposit{100}); got != (receipt{100, 1}) || err != nil {
			t.Fatalf("deposit: got %+v, %v", got, err)
		}
	}
	if got, err := transfers.Run(t.Context(), node, "t1", transfer{"alice", "bob", 30}); got != "t1" || err != nil {
		t.Errorf("workflow: got %q, %v", got, err)
	}
	if _, err := transfers.Run(t.Context(), node, "t2", transfer{"alice", "bob", 300}); !errors.Is(err, errShort) {
		t.Errorf("workflow that is refused: got %v", err)
	}
	if s, err := transfers.Status(t.Context(), node, "t1"); len(s.Steps) != 3 || err != nil {
		t.Errorf("status: got %+v, %v", s, err)
	}
	if history, err := transfers.Export(t.Context(), node, "t1"); err != nil || transfers.Replay(history) != nil {
		t.Errorf("history: got %v, %v", err, transfers.Replay(history))
	}
	never, method := sharding.CommandID(t.Context(), "never"), accounts.Definition().Methods["deposit"]
	if _, err := persistence.CancelCommand(never, node, "account", "bob", method, deposit{1}); !errors.Is(err, persistence.ErrVoid) {
		t.Errorf("void: got %v", err)
	}
	if _, err := pay.Ask(never, node, "bob", deposit{1}); !errors.Is(err, persistence.ErrVoid) {
		t.Errorf("a command that was made void: got %v", err)
	}
	if node.Owner("account", "bob") != node.Self().ID {
		t.Errorf("owner: got %q", node.Owner("account", "bob"))
	}
}

// TestKits runs the same types on the kits for tests.
func TestKits(t *testing.T) {
	accounts, transfers, pay, _ := newTransfers()
	workflowtest.New(t, transfers, accounts).CrashEverywhere(func(k *workflowtest.Kit) {
		if _, err := pay.Ask(sharding.CommandID(k.Context(), "first"), k, "alice", deposit{100}); err != nil {
			k.Fatal(err)
		}
		if got, err := transfers.Run(k.Context(), k, "t1", transfer{"alice", "bob", 30}); got != "t1" || err != nil {
			k.Errorf("workflow: got %q, %v", got, err)
		}
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 2, Entities: []sharding.Entity{accounts, transfers}}, func(c *holdfasttest.Cluster) {
		for _, id := range []string{"a", "b", "c"} {
			c.Go(func(ctx context.Context) {
				if _, err := pay.Ask(sharding.CommandID(ctx, "first"), c, id, deposit{5}); err != nil {
					c.Errorf("deposit: got %v", err)
				}
			})
		}
		c.Hurt(10 * time.Second)
		c.Heal()
	})
}
