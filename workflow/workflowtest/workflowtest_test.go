package workflowtest_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

type transfer struct {
	From, To string
	Amount   int
}

var (
	errShort = sharding.Reject("insufficient-funds")
	accounts = persistence.NewType("account", func(balance, by int) int { return balance + by })
	withdraw = persistence.Handle(accounts, "withdraw", func(balance, n int) ([]int, error) {
		if balance < n {
			return nil, errShort
		}
		return []int{-n}, nil
	}, func(balance int) int { return balance })
	deposit = persistence.Handle(accounts, "deposit", func(_, n int) ([]int, error) { return []int{n}, nil }, func(balance int) int { return balance })
	slow    = workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t transfer) (int, error) {
		left, err := withdraw.Ask(ctx, w, t.From, t.Amount)
		if err != nil {
			return 0, err
		}
		if err := w.Sleep(ctx, 30*24*time.Hour); err != nil {
			return 0, err
		}
		if _, err := workflow.Step(ctx, w, "mail", func(context.Context) (string, error) { return "sent", nil }); err != nil {
			return 0, err
		}
		_, err = deposit.Ask(ctx, w, t.To, t.Amount)
		return left, err
	})
)

func check(t *testing.T, r sharding.Router) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	if _, err := deposit.Ask(sharding.CommandID(ctx, "fund"), r, "alice", 100); err != nil {
		t.Fatal(err)
	}
	if got, err := slow.Run(ctx, r, "order-7", transfer{"alice", "bob", 60}); got != 40 || err != nil {
		t.Errorf("got %d, %v, want 40", got, err)
	}
	if _, err := slow.Run(ctx, r, "order-8", transfer{"alice", "bob", 60}); !errors.Is(err, errShort) {
		t.Errorf("got %v, want insufficient-funds", err)
	}
}

func TestMonthPassesInVirtualTime(t *testing.T) {
	k := workflowtest.New(t, slow, accounts)
	began := k.Now()
	check(t, k)
	if took := k.Now().Sub(began); took < 30*24*time.Hour || took > 31*24*time.Hour {
		t.Errorf("it took %v of the kit's time, want 30 days", took)
	}
	history, err := slow.Export(context.Background(), k, "order-7")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "order-7.json")
	if err := os.WriteFile(file, history, 0o600); err != nil {
		t.Fatal(err)
	}
	workflowtest.Replay(t, slow, file)
}

func TestCrashesEverywhereChangeNothing(t *testing.T) {
	quick := workflow.New("transfer", func(ctx context.Context, w *workflow.Run, t transfer) (int, error) {
		left, err := withdraw.Ask(ctx, w, t.From, t.Amount)
		if err == nil {
			_, err = deposit.Ask(ctx, w, t.To, t.Amount)
		}
		return left, err
	})
	workflowtest.New(t, quick, accounts).CrashEverywhere(func(k *workflowtest.Kit) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if _, err := deposit.Ask(sharding.CommandID(ctx, "fund"), k, "alice", 100); err != nil {
			k.Errorf("fund: %v", err)
		}
		if got, err := quick.Run(ctx, k, "order-7", transfer{"alice", "bob", 60}); got != 40 || err != nil {
			k.Errorf("got %d, %v, want 40", got, err)
		}
	})
}

func TestCommandsWithoutIDRunOnce(t *testing.T) {
	workflowtest.New(t, accounts).CrashEverywhere(func(k *workflowtest.Kit) {
		for i := range 2 {
			if got, err := deposit.Ask(context.Background(), k, "alice", 1); err != nil || got != i+1 {
				k.Errorf("got a balance of %d, %v, want %d", got, err, i+1)
			}
		}
	})
}

// TestEachSleepEndsOnTime: nobody asks for the workflow meanwhile.
func TestEachSleepEndsOnTime(t *testing.T) {
	nap := workflow.New("nap", func(ctx context.Context, w *workflow.Run, d time.Duration) (int, error) { return 0, w.Sleep(ctx, d) })
	for range 30 {
		k := workflowtest.New(t, nap)
		if err := nap.Start(context.Background(), k, "a", time.Hour); err != nil {
			t.Fatal(err)
		}
		k.Advance(time.Hour + 2*time.Minute)
		s, err := nap.Status(context.Background(), k, "a")
		if late := s.Ended.Sub(s.Began) - time.Hour; err != nil || s.Stage != workflow.Done || late > 90*time.Second {
			t.Fatalf("got %+v, %v, want done after an hour", s, err)
		}
	}
}
