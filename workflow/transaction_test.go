package workflow_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// The workflow runs if and only if its transaction commits, even if its node crashes immediately.
func TestStartOn(t *testing.T) {
	for _, name := range []string{"a-first", "z-last"} { // the order in which the transaction visits it
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newType(name, func(ctx context.Context, w *workflow.Run, n int) (int, error) {
					if err := w.Sleep(ctx, time.Second); err != nil {
						return 0, err
					}
					return deposit.Ask(ctx, w, "b", posted{n, w.ID()})
				})
				f.Shards = 1
				large := newType("large", func(context.Context, *workflow.Run, string) (int, error) { return 0, nil })
				w := newWorld(t, 3, nil, accounts, f, large)
				w.MoveNow(placement.Key{Type: name}, w.Nodes[1])
				fund(t, w.client, "a")
				ctx := within(t, time.Hour)
				pay := func(id string, n int) error {
					return persistence.Transact(sharding.CommandID(ctx, id), w.client, withdraw.On("a", posted{n, id}, nil), f.StartOn(id, n))
				}
				if err := pay("no", 5000); !errors.Is(err, errShort) {
					t.Errorf("got %v, want a rejection", err)
				}
				if err := errors.Join(pay("yes", 100), pay("yes", 100)); err != nil {
					t.Fatal(err)
				}
				if err := pay("other", 1); err != nil {
					t.Fatal(err)
				}
				if err := persistence.Transact(ctx, w.client, withdraw.On("a", posted{2, "reused"}, nil), f.StartOn("other", 2)); !errors.Is(err, workflow.ErrReused) {
					t.Errorf("got %v, want ErrReused", err)
				}
				if s, err := f.Status(ctx, w.client, "other"); err != nil || (s.Stage != workflow.Running && s.Stage != workflow.Waiting) {
					t.Errorf("got stage %q, %v, want a workflow that has started", s.Stage, err)
				}

				w.Kill(w.Nodes[1]) // nobody calls the workflow afterwards
				w.Place()
				pause(ctx, 5*time.Minute)
				wantBalance(t, w.client, "a", 899)
				wantBalance(t, w.client, "b", 101)
				if _, err := f.Status(ctx, w.client, "no"); !errors.Is(err, workflow.ErrNotFound) {
					t.Errorf("got %v, want no workflow", err)
				}
				if err := persistence.Transact(ctx, w.client, large.StartOn("large", strings.Repeat("x", workflow.MaxValue))); !errors.Is(err, workflow.ErrTooLarge) {
					t.Errorf("got %v, want ErrTooLarge", err)
				}
			})
		})
	}
}
