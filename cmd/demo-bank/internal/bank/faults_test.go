package bank_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/legacy"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// A remittance moves money exactly once, wherever its node crashes.
func TestRemittanceWithCrashAtEveryWrite(t *testing.T) {
	slowtest.Skip(t)
	accounts := bank.NewAccounts()
	cfg, ledger := bank.RemitConfig{Deadline: time.Hour, Logger: slog.New(slog.DiscardHandler)}, &bank.Ledger{Client: accounts.Client(nil)}
	r, err := bank.NewRemittances(cfg, ledger, legacy.New(cfg, ledger))
	if err != nil {
		t.Fatal(err)
	}

	kit := workflowtest.New(t, r.Transfers(), accounts.Type)
	kit.CrashEverywhere(func(kit *workflowtest.Kit) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		client := accounts.Client(kit)
		for no, amount := range map[string]int64{"1": 100, "full": bank.MaxBalance} {
			if _, err := client.Deposit(ctx, "tenant-a", no, "first", amount); err != nil {
				kit.Fatal(err)
			}
		}

		for _, tt := range []struct {
			id   string
			q    bank.Remit
			want error
		}{
			{"paid", bank.Remit{Source: "1", Destination: "2", Amount: 30}, nil},
			{"short", bank.Remit{Source: "1", Destination: "2", Amount: 80}, bank.ErrShortBalance},
			{"excess", bank.Remit{Source: "1", Destination: "full", Amount: 60}, bank.ErrExcessBalance},
		} {
			if _, err := r.Transfers().Run(ctx, kit, "tenant-a/"+tt.id, bank.Transfer{Remit: tt.q, Key: tt.id}); !errors.Is(err, tt.want) {
				kit.Errorf("%s: got %v, want %v", tt.id, err, tt.want)
			}
		}

		if s, err := client.Balance(ctx, "tenant-a", "1"); s.Balance != 70 || err != nil {
			kit.Errorf("got a balance of %d, %v, want 70", s.Balance, err)
		}
	})
}

// Faults are injected while remittances alternate between sagas and workflows.
func TestMoneyIsConservedUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	const people, n = 6, 60
	who := func(i int) string { return fmt.Sprint("a", i%people) }
	accounts := bank.NewAccounts()
	ledger := &bank.Ledger{Client: accounts.Client(nil)}
	cfg := bank.RemitConfig{Attempts: 1000, Backoff: time.Second, Logger: slog.New(slog.DiscardHandler)}
	r, err := bank.NewRemittances(cfg, ledger, &seeded{legacy.New(cfg, ledger), ledger, func() bool { return time.Now().Unix()/7%2 != 0 }})
	if err != nil {
		t.Fatal(err)
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 2), StrictRetries: true, Entities: append(r.Entities(), accounts.Type)}, func(c *holdfasttest.Cluster) {
		ledger.Router = c
		for i := range people {
			if _, err := ledger.Deposit(c.Context(), "tenant-a", who(i), "first", 1000); err != nil {
				c.Fatal(err)
			}
		}

		ended := make(chan bank.Remittance, n)
		for i := range n {
			c.Go(func(ctx context.Context) {
				wait(ctx, time.Duration(i)*500*time.Millisecond)
				for ctx.Err() == nil { // as a client does
					try, cancel := context.WithTimeout(ctx, 10*time.Second)
					now, err := r.Remit(try, "tenant-a", fmt.Sprint("r", i), bank.Remit{Source: who(i % 2), Destination: who(2 + i%4), Amount: int64(100 * (i%3 + 1))})
					cancel()
					if _, refused := sharding.AsRefusal(err); refused {
						c.Errorf("remittance %d: %v", i, err)
					}
					if err == nil && now.Settled() {
						ended <- now
						return
					}
					wait(ctx, 100*time.Millisecond)
				}
			})
		}

		c.Hurt(40 * time.Second)
		c.Heal()
		want := map[string]int64{}
		for i := range people {
			want[who(i)] = 1000
		}

		paid := 0
		for i := range n {
			select {
			case now := <-ended:
				if now.Stage == bank.Succeeded {
					paid++
					want[now.Source] -= now.Amount
					want[now.Destination] += now.Amount
				}
			case <-time.After(5 * time.Minute):
				c.Fatalf("%d remittances have ended, want %d", i, n)
			}
		}

		for no, balance := range want {
			if s, err := ledger.Balance(c.Context(), "tenant-a", no); err != nil || s.Balance != balance {
				c.Errorf("account %s: got a balance of %d, %v, want %d", no, s.Balance, err, balance)
			}
		}

		if paid == 0 || paid == n {
			c.Errorf("%d of %d remittances were paid, want some refused", paid, n)
		}
	})
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
