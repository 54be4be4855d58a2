//go:build postgres

package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type purse struct{ Coins int }

// TestWorkflowsResumeOnNextNode starts workflows on one node, and stops that node while they sleep between two calls.
func TestWorkflowsResumeOnNextNode(t *testing.T) {
	store := closing(t, open(t, postgres.Config{Schema: freshSchema(t)}))
	purses := persistence.NewType("purse", func(p purse, coins int) purse { return purse{p.Coins + coins} })
	add := persistence.Handle(purses, "add", func(_ purse, coins int) ([]int, error) { return []int{coins}, nil }, func(p purse) int { return p.Coins })
	gifts := workflow.New("gift", func(ctx context.Context, w *workflow.Run, coins int) (int, error) {
		if _, err := add.Ask(ctx, w, "from", -coins); err != nil {
			return 0, err
		}
		if err := w.Sleep(ctx, 3*time.Second); err != nil {
			return 0, err
		}
		return add.Ask(ctx, w, "to-"+w.ID(), coins)
	})
	start := func() *holdfast.Node {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
		defer cancel()
		n, err := holdfast.Start(ctx, holdfast.Config{
			Cluster: "gifts", Entities: []sharding.Entity{purses, gifts}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	const n = 40
	first := start()
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if err := gifts.Start(t.Context(), first, fmt.Sprint(i), 5); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if err := first.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	second := start()
	defer func() { _ = second.Shutdown(context.Background()) }()

	for i := range n {
		if got, err := gifts.Wait(t.Context(), second, fmt.Sprint(i)); got != 5 || err != nil {
			t.Errorf("gift %d: got %d, %v, want 5", i, got, err)
		}
	}

	if got, err := add.Ask(t.Context(), second, "from", 0); got != -5*n || err != nil {
		t.Errorf("got %d, %v, want each gift taken once, %d", got, err, -5*n)
	}
}
