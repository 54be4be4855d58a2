package sharding_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A path that passes the node's own context to user code must lose access, even through the context's Router.
func TestCallWithoutScopeIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vaults := sharding.NewType[int]("vault")
		peek := sharding.Query(vaults, "peek", func(n, _ int) (int, error) { return n, nil })
		node := shardtest.New(t, 1, vaults).Nodes[0]
		ctx := sharding.BaseContext(node.Regions)
		_, direct := peek.Ask(ctx, node, "1", 0)
		_, carried := peek.Ask(t.Context(), sharding.RouterOf(ctx), "1", 0)
		if sharding.CodeOf(direct) != sharding.Malformed || sharding.CodeOf(carried) != sharding.Malformed {
			t.Errorf("got %v and %v, want both calls to be rejected", direct, carried)
		}
		shardtest.MustAsk(t.Context(), t, peek, node, "1", 0)
	})
}

// exporter is an entity type whose Export calls a function.
type exporter struct {
	sharding.Carrier

	typ    sharding.Entity
	export func(ctx context.Context)
}

func (e exporter) Definition() *sharding.Definition {
	d := *e.typ.Definition()
	create := d.New
	d.New = func() sharding.Behavior {
		carrier, _ := create().(sharding.Carrier)
		return exporter{Carrier: carrier, export: e.export}
	}
	return &d
}

func (e exporter) Export(ctx context.Context) ([]byte, error) {
	e.export(ctx)
	return e.Carrier.Export(ctx)
}

func TestExportStaysInTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vaults, meters := sharding.NewType[int]("vault"), sharding.NewType[int]("meter")
		peek := sharding.Query(vaults, "peek", func(n, _ int) (int, error) { return n, nil })
		add := sharding.Handle(meters, "add", func(n *int, by int) (int, error) { *n += by; return *n, nil })
		meters.Shards, meters.Handoff = 1, sharding.HandoffTransfer
		var own, other error
		exporting := exporter{typ: meters, export: func(ctx context.Context) {
			_, own = peek.Ask(ctx, sharding.RouterOf(ctx), "acme/1", 0)
			_, other = peek.Ask(ctx, sharding.RouterOf(ctx), "globex/1", 0)
		}}
		w := shardtest.Empty(t)
		for range 2 {
			w.Start(shardtest.Setup{Entities: []sharding.Entity{vaults, exporting}, Configure: func(c *sharding.Config) { c.StrictTenants = true }})
		}

		w.Place()
		shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "acme/1", 1)
		w.MoveNow(placement.Key{Type: "meter"}, w.Nodes[1])
		if own != nil || !errors.Is(other, sharding.ErrOtherTenant) {
			t.Errorf("got %v for the own tenant and %v for another; want nil and ErrOtherTenant", own, other)
		}
	})
}
