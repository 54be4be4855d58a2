package nodetest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

// Each node is told of entities that are on the other one, too.
func TestFollowReceivesAppendedEvents(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b := newBank()
		notes := persistence.NewType("note", func(_, text string) string { return text })
		notes.Formerly = "text"
		write := persistence.Handle(notes, "write", func(_ string, n int) ([]string, error) { return []string{strings.Repeat("x", n)}, nil }, func(string) struct{} { return struct{}{} })
		lamps := sharding.NewType[bool]("lamp")
		turn := sharding.Handle(lamps, "turn", func(on *bool, _ struct{}) (bool, error) { *on = !*on; return *on, nil })
		nodes := startClusterWith(t, l, 2, b, memory.New(), func(c *holdfast.Config) { c.Entities = append(c.Entities, notes, lamps) })
		ctx := within(t, time.Minute)
		follow := func(n *holdfast.Node, entityType, id string) func() persistence.Appended {
			s, err := n.Follow(entityType, id, pubsub.Options{})
			if err != nil {
				t.Fatal(err)
			}
			return func() persistence.Appended {
				select {
				case a := <-s.C():
					return a
				case <-ctx.Done():
					t.Fatalf("%s/%s: nothing was told", entityType, id)
				}
				return persistence.Appended{}
			}
		}
		for i := range 6 { // some are on each node
			id := fmt.Sprint("acc-", i, strings.Repeat("-", i*100))
			var account, note, lamp [2]func() persistence.Appended
			for i, n := range nodes {
				account[i], note[i], lamp[i] = follow(n, "account", id), follow(n, "note", id), follow(n, "lamp", id)
			}

			settled(ctx, t, nodes...)
			for range 2 {
				must(t, b.deposit, ctx, nodes[0], id, deposit{10})
			}
			must(t, write, ctx, nodes[0], id, 600<<10)
			must(t, turn, ctx, nodes[0], id, struct{}{})
			for i := range nodes {
				for seq := range uint64(2) {
					a := account[i]()
					if a.First != seq+1 || len(a.Events) != 1 || !strings.Contains(string(a.Events[0].Payload), "10") {
						t.Errorf("node %d, %.10s: got %+v, want deposit %d", i, id, a, seq+1)
					}
				}
				if a := note[i](); a.First != 2 || len(a.Events) != 0 {
					t.Errorf("node %d, %.10s: got %d and %d events, want to hear of event 1, which is too large", i, id, a.First, len(a.Events))
				}
				if a := lamp[i](); a.First != 0 || len(a.Events) != 0 {
					t.Errorf("node %d, %.10s: got %+v of an entity without a journal, want that it has changed", i, id, a)
				}
			}
		}
	})
}

func settled(ctx context.Context, t *testing.T, nodes ...*holdfast.Node) {
	t.Helper()
	for _, n := range nodes {
		waittest.Until(t, "every node knows the others", func() bool { return n.PubSub().Stats().Members == len(nodes)-1 })
		if err := n.PubSub().AwaitSubscriptions(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

func must[Q, R any](t *testing.T, m sharding.Method[Q, R], ctx context.Context, n *holdfast.Node, id string, q Q) { //nolint:revive // as Ask has it
	t.Helper()
	if _, err := m.Ask(ctx, n, id, q); err != nil {
		t.Fatal(err)
	}
}
