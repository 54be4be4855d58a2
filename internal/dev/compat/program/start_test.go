package program

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestOnStartAndCheckStore uses functions that release 9 added. An in-memory entity loads its state when it starts,
// and the store is checked against the same program and against one with a renamed field.
func TestOnStartAndCheckStore(t *testing.T) {
	type price struct{ Cents int }
	type renamed struct{ Amount int }

	ctx, prices := t.Context(), persistence.NewState[price]("price")
	set := persistence.Update(prices, "set", func(_ price, cents int) (price, error) { return price{cents}, nil }, func(p price) int { return p.Cents })
	get := persistence.Query(prices, "get", func(p price, _ struct{}) (int, error) { return p.Cents, nil })

	labels, stopped := sharding.NewType[int]("label"), make(chan struct{}, 1)
	show := sharding.Query(labels, "show", func(cents int, _ struct{}) (int, error) { return cents, nil })
	sharding.OnStart(labels, func(ctx context.Context, id string, cents *int) (err error) {
		context.AfterFunc(sharding.Lifetime(ctx), func() { stopped <- struct{}{} })
		*cents, err = get.Ask(ctx, sharding.RouterOf(ctx), id, struct{}{})
		return err
	})

	cfg := holdfast.Config{
		Cluster: "shelf", Entities: []sharding.Entity{prices, labels}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	}
	node, err := holdfast.Start(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, setErr := set.Ask(ctx, node, "tea", 250)
	got, err := show.Ask(ctx, node, "tea", struct{}{})
	if err := errors.Join(setErr, err, node.Shutdown(ctx)); got != 250 || err != nil {
		t.Fatalf("the label: got %d, %v; want 250", got, err)
	}
	<-stopped

	options := holdfast.CheckOptions{Output: io.Discard}
	if err := holdfast.CheckStore(ctx, cfg, options); err != nil {
		t.Errorf("the same program: %v", err)
	}
	cfg.Entities = []sharding.Entity{persistence.NewState[renamed]("price"), labels}
	if err := holdfast.CheckStore(ctx, cfg, options); !errors.Is(err, holdfast.ErrStoreMismatch) {
		t.Errorf("a renamed field: got %v, want ErrStoreMismatch", err)
	}
}
