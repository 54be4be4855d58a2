package bank_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/legacy"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
)

// Workflows and sagas get the escaped name of their tenant, and must finish with it.
func TestRemittanceOfEscapedTenant(t *testing.T) {
	slowtest.Skip(t)
	const rounds = 6
	accounts := bank.NewAccounts()
	cfg, ledger := bank.RemitConfig{Logger: slog.New(slog.DiscardHandler)}, &bank.Ledger{Client: accounts.Client(nil)}
	sagas := &seeded{legacy.New(cfg, ledger), ledger, func() bool { return true }}
	r, err := bank.NewRemittances(cfg, ledger, sagas)
	if err != nil {
		t.Fatal(err)
	}

	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Seed: 1, Entities: append(r.Entities(), accounts.Type),
	}, func(c *holdfasttest.Cluster) {
		ledger.Router = c.Node(0)
		for _, name := range []string{"plain", "100%"} {
			ctx := scope.With(c.Context(), scope.New(scope.Tenant(tenant.New(name, "")), nil, nil, nil))
			if _, err := ledger.Deposit(ctx, name, "1", "first", 100); err != nil {
				c.Fatal(err)
			}
			q := bank.Remit{Source: "1", Destination: "2", Amount: 1}
			for i := range rounds {
				id := bank.EntityID(name, fmt.Sprint(i))
				if _, err := r.Transfers().Run(ctx, ledger.Router, id, bank.Transfer{Remit: q, Key: id}); err != nil {
					c.Errorf("workflow %s: %v", id, err)
				}
				if _, _, err := sagas.Claim(ctx, id+"-saga", q); err != nil {
					c.Errorf("saga %s: %v", id, err)
				}
			}

			if s, err := ledger.Balance(ctx, name, "2"); err != nil || s.Balance != 2*rounds {
				c.Errorf("tenant %s: got a balance of %d, %v, want %d", name, s.Balance, err, 2*rounds)
			}
		}
	})
}
