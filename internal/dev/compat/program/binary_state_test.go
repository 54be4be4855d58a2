package program

import (
	"errors"
	"log/slog"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb" //nolint:depguard // it stands for a user's message

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestBinaryMessageInState uses a type that release 10 added. A protobuf message inside a state survives a restart.
func TestBinaryMessageInState(t *testing.T) {
	type zone struct {
		Drivers sharding.Binary[*wrapperspb.Int64Value]
	}

	zones := persistence.NewState[zone]("zone")
	add := persistence.Update(zones, "add", func(z zone, n int64) (zone, error) {
		z.Drivers.M = wrapperspb.Int64(z.Drivers.M.GetValue() + n)
		return z, nil
	}, func(z zone) int64 { return z.Drivers.M.GetValue() })
	cfg := holdfast.Config{
		Cluster: "dispatch", Entities: []sharding.Entity{zones}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	}

	for _, want := range []int64{3, 6} {
		node, err := holdfast.Start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		got, err := add.Ask(t.Context(), node, "north", 3)
		if err := errors.Join(err, node.Shutdown(t.Context())); got != want || err != nil {
			t.Fatalf("got %d, %v; want %d", got, err, want)
		}
	}
}
