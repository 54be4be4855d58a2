package api

import (
	"context"
	"log/slog"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// A client that is ahead of its feed must be woken by the events that reach the feed while it reads the state.
func TestFeedOvertakesClient(t *testing.T) {
	sums := persistence.NewType("sum", func(sum, n int) int { return sum + n })
	sums.Shards = 1
	add := persistence.Handle(sums, "add", func(_ int, n []int) ([]int, error) { return n, nil }, func(sum int) int { return sum })
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "sums", Entities: []sharding.Entity{sums}, Journal: memory.New(), Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	if _, err := add.Ask(t.Context(), node, "a", []int{1, 2}); err != nil {
		t.Fatal(err)
	}
	e := &events[int, int]{m: New(node), id: "a", more: make(chan struct{}), loading: make(chan struct{}, 1), nudge: wait.NewSignal()}
	e.Stream = Events(sums, func(sum int) any {
		e.catchUp(t.Context())
		return sum
	}, func(r persistence.Recorded[int]) any { return r.Event })

	u, err := e.nextUpdate(t.Context(), "1")
	if err != nil || u.data != nil || u.next != "1" {
		t.Fatalf("got %q at %q and %v, want no data at 1", u.data, u.next, err)
	}
	select {
	case <-u.more:
	default:
		t.Error("the client waits although the feed has event 2")
	}
}
