package workflow_test

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestMoneyIsMoved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		transfers := newType("transfer", move)
		w := newWorld(t, 2, nil, accounts, transfers)
		fund(t, w.client, "alice", "bob")
		ctx := within(t, time.Minute)

		if got, err := transfers.Run(ctx, w.client, "1", transfer{"alice", "bob", 100}); got != 900 || err != nil {
			t.Errorf("got %d, %v, want 900", got, err)
		}
		// The same order again is the same workflow.
		if got, err := transfers.Run(ctx, w.client, "1", transfer{"alice", "bob", 100}); got != 900 || err != nil {
			t.Errorf("again: got %d, %v, want 900", got, err)
		}
		if err := transfers.Start(ctx, w.client, "1", transfer{"alice", "bob", 101}); !errors.Is(err, workflow.ErrReused) {
			t.Errorf("another order with the id: got %v, want ErrReused", err)
		}
		if _, err := transfers.Run(ctx, w.client, "2", transfer{"alice", "bob", 901}); !errors.Is(err, errShort) || sharding.CodeOf(err) != sharding.Rejected {
			t.Errorf("too much: got %v, want insufficient-funds", err)
		}
		if _, err := transfers.Run(ctx, w.client, "3", transfer{"alice", "bob", 13}); !errors.Is(err, errClosed) {
			t.Errorf("refused deposit: got %v, want account-closed", err)
		}

		wantBalance(t, w.client, "alice", 900)
		wantBalance(t, w.client, "bob", 1100)
		if _, err := transfers.Wait(ctx, w.client, "4"); !errors.Is(err, workflow.ErrNotFound) {
			t.Errorf("unknown: got %v, want ErrNotFound", err)
		}

		s, err := transfers.Status(ctx, w.client, "3")
		if err != nil || s.Stage != workflow.Failed || len(s.Steps) != 3 || s.Steps[1].Error == "" {
			t.Errorf("got status %+v, %v, want a failed one with 3 steps", s, err)
		}
	})
}
