package holdfast_test

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/platform/container"
	"github.com/holdfast-go/holdfast/internal/testkit/patienttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// A program without durable types loses nothing with its journal.
func TestJournalInContainerIsRiskForDurableTypes(t *testing.T) {
	start := func(entity sharding.Entity) (isReported func() bool) {
		node, err := holdfast.Start(container.WithJournalOnRoot(t.Context()), holdfast.Config{
			Cluster: "shop", Entities: []sharding.Entity{entity}, Journal: memory.New(), Logger: slog.New(slog.DiscardHandler),
			Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Shutdown(context.Background()) })

		return func() bool {
			return slices.ContainsFunc(node.Problems(t.Context()).Problems, func(p problems.Problem) bool {
				return p.Kind == problems.JournalInContainer && p.Level == problems.Risk
			})
		}
	}

	rooms, accounts := sharding.NewType[int]("room"), persistence.NewState[int]("account")
	sharding.Handle(rooms, "count", func(n *int, _ struct{}) (int, error) { return *n, nil })
	persistence.Query(accounts, "balance", func(n int, _ struct{}) (int, error) { return n, nil })

	inMemory, durable := start(rooms), start(accounts)
	waittest.Until(t, "the problem of the node with a durable type", durable)
	if inMemory() {
		t.Error("got the problem on a node without durable types")
	}
}
