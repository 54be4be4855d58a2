package program

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestStoredWaits uses the records that release 7 added: a result of sharding.Record, a suspended parent, and
// the watchers of its child.
func TestStoredWaits(t *testing.T) {
	if path := os.Getenv(makeEnv); path != "" {
		startDepot(t, path, true).record(t)
		return
	}
	forEachStore(t, "waits.sqlite", func(t *testing.T, path string) { startDepot(t, path, false).resume(t) })
}

// depot is a service whose orders wait for a shipment, and whose handler buys a shipping label.
type depot struct {
	node *holdfast.Node

	balance           sharding.Method[struct{}, int]
	label             sharding.Method[struct{}, string]
	orders, shipments *workflow.Type[int, string]
}

var delivered = workflow.Signal[string]("delivered")

// startDepot starts the service. If interrupted is set, the handler fails after it has bought its label.
func startDepot(t *testing.T, path string, interrupted bool) *depot {
	t.Helper()
	accounts, pay, balance := newAccounts()
	d := &depot{balance: balance}
	parcels := persistence.NewType("parcel", func(_, label string) string { return label })
	d.label = persistence.HandleResult(parcels, "label", func(ctx context.Context, _ persistence.Result[string], _ struct{}) ([]string, error) {
		label, err := sharding.Record(ctx, "label", func(context.Context) (string, error) {
			if interrupted {
				return "first label", nil
			}
			return "second label", nil
		})
		if err == nil && interrupted {
			err = errors.New("the printer is unavailable")
		}
		return []string{label}, err
	}, func(r persistence.Result[string]) string { return r.State })
	d.shipments = workflow.New("shipment", func(ctx context.Context, w *workflow.Run, _ int) (string, error) {
		return delivered.Receive(ctx, w, 50*365*24*time.Hour)
	})
	d.orders = workflow.New("order", func(ctx context.Context, w *workflow.Run, amount int) (string, error) {
		paid, err := pay.Ask(ctx, w, "shop", deposit{amount})
		if err != nil {
			return "", err
		}
		recipient, err := d.shipments.Run(ctx, w, w.ID(), amount)
		return fmt.Sprintf("paid %d, delivered to %s", paid, recipient), err
	})
	d.orders.Deadline, d.shipments.Deadline = -1, -1 // the store is opened years later
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	d.node, err = holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "depot", Entities: []sharding.Entity{accounts, parcels, d.orders, d.shipments}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(d.node.Shutdown(context.Background()), store.Close()); err != nil {
			t.Error(err)
		}
	})
	return d
}

// record leaves a failed handler and a parent that waits for its child in the store.
func (d *depot) record(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	if _, err := d.label.Ask(sharding.CommandID(ctx, "label"), d.node, "1", struct{}{}); err == nil {
		t.Fatal("the handler has not failed")
	}
	if err := d.orders.Start(ctx, d.node, "1", 30); err != nil {
		t.Fatal(err)
	}
	until(t, "the parent to wait", func() bool {
		history, _ := d.orders.Export(ctx, d.node, "1")
		return strings.Contains(string(history), "#awaits")
	})
}

// resume checks that the handler keeps its label, and that the parent finishes without paying again.
func (d *depot) resume(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	if got, err := d.label.Ask(sharding.CommandID(ctx, "label"), d.node, "1", struct{}{}); got != "first label" || err != nil {
		t.Errorf("the retried handler: got %q, %v; want the recorded label", got, err)
	}
	if err := delivered.Send(ctx, d.node, d.shipments, "1", "Anna"); err != nil {
		t.Fatal(err)
	}
	const want = "paid 30, delivered to Anna"
	if got, err := d.orders.Wait(ctx, d.node, "1"); got != want || err != nil {
		t.Errorf("the order: got %q, %v; want %q", got, err, want)
	}
	if got, err := d.balance.Ask(ctx, d.node, "shop", struct{}{}); got != 30 || err != nil {
		t.Errorf("balance: got %d, %v; want 30", got, err)
	}
}
