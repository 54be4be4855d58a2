package persistence_test

import (
	"context"
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// A voided command never runs, and a command that has already run keeps its outcome.
func TestVoidBeforeAndAfterCommand(t *testing.T) {
	b, _, n := bankAtNode(t)
	b.mustDeposit(t, n, "a", 100, 100)
	void := func(ctx context.Context) (any, error) {
		return persistence.CancelCommand(ctx, n, "account", "a", b.accounts.CallDefinition().Methods["withdraw"], Withdraw{30})
	}
	ran, never := sharding.CommandID(t.Context(), "ran"), sharding.CommandID(t.Context(), "never")
	want, err := b.withdraw.Ask(ran, n, "a", Withdraw{30})
	if err != nil {
		t.Fatal(err)
	}

	for range 2 {
		if got, err := void(ran); err != nil || got != want {
			t.Errorf("a command that ran: got %+v, %v, want %+v", got, err, want)
		}
		if _, err := void(never); !errors.Is(err, persistence.ErrVoid) {
			t.Errorf("a command that has not run: got %v, want ErrVoid", err)
		}
		if _, err := b.withdraw.Ask(never, n, "a", Withdraw{30}); !errors.Is(err, persistence.ErrVoid) {
			t.Errorf("the command itself: got %v, want ErrVoid", err)
		}
		n.passivate("a")
	}

	b.wantBalance(t, n, "a", 70)
	if _, err := void(t.Context()); sharding.CodeOf(err) != sharding.Malformed {
		t.Errorf("without an id: got %v, want %s", err, sharding.Malformed)
	}
}
