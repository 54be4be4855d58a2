package program

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestStoredExpiry uses the records that release 8 added: an expired entity, the position of its sweep, and a
// workflow that waits in Until.
func TestStoredExpiry(t *testing.T) {
	if path := os.Getenv(makeEnv); path != "" {
		startKiosk(t, path).record(t)
		return
	}
	forEachStore(t, "expiry.sqlite", func(t *testing.T, path string) { startKiosk(t, path).resume(t) })
}

// kiosk is a service whose small baskets expire, and whose workflow waits for a large one.
type kiosk struct {
	node *holdfast.Node

	add      sharding.Method[int, int]
	count    sharding.Method[struct{}, int]
	checkout *workflow.Type[int, int]
}

func startKiosk(t *testing.T, path string) *kiosk {
	t.Helper()
	k := &kiosk{}
	baskets := persistence.NewType("basket", func(items, added int) int { return items + added })
	k.add = persistence.Handle(baskets, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(items int) int { return items })
	k.count = persistence.Query(baskets, "count", func(items int, _ struct{}) (int, error) { return items, nil })
	persistence.Expire(baskets, persistence.Expiry[int, int]{After: time.Second, If: func(items int) bool { return items < 10 }, Last: []int{0}})
	k.checkout = workflow.New("checkout", func(ctx context.Context, w *workflow.Run, least int) (int, error) {
		return k.count.Until(ctx, w, w.ID(), struct{}{}, func(items int) bool { return items >= least })
	})
	k.checkout.Deadline = -1 // the store is opened years later
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	k.node, err = holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "kiosk", Entities: []sharding.Entity{baskets, k.checkout}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(k.node.Shutdown(context.Background()), store.Close()); err != nil {
			t.Error(err)
		}
	})
	return k
}

// record leaves an expired basket and a waiting workflow in the store.
func (k *kiosk) record(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	_, err := k.add.Ask(sharding.CommandID(ctx, "first"), k.node, "1", 3)
	if err := errors.Join(err, k.checkout.Start(ctx, k.node, "1", 20)); err != nil {
		t.Fatal(err)
	}
	until(t, "the expiry of the basket", func() bool {
		items, err := k.count.Ask(ctx, k.node, "1", struct{}{})
		return err == nil && items == 0
	})
}

// resume checks that the basket is still empty and remembers its command, and that the workflow finishes.
func (k *kiosk) resume(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	if got, err := k.add.Ask(sharding.CommandID(ctx, "first"), k.node, "1", 3); got != 3 || err != nil {
		t.Errorf("the repeated command: got %d, %v; want 3", got, err)
	}
	if got, err := k.add.Ask(ctx, k.node, "1", 20); got != 20 || err != nil {
		t.Errorf("the expired basket: got %d, %v; want 20", got, err)
	}
	if got, err := k.checkout.Wait(ctx, k.node, "1"); got != 20 || err != nil {
		t.Errorf("the workflow: got %d, %v; want 20", got, err)
	}
}
