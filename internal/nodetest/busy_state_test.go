package nodetest_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

// The states of one batch exceed pubsub.MaxMessage. Followers on the owner and on another node receive all of them.
func TestFollowersOfBusyState(t *testing.T) {
	slowtest.Skip(t)
	const edits = 64
	drafts := persistence.NewState[string]("draft")
	edit := persistence.Update(drafts, "edit", func(_ string, size int) (string, error) {
		return strings.Repeat("x", size), nil
	}, func(s string) int { return len(s) })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{drafts}}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
		defer cancel()

		var all sync.WaitGroup
		for node := range 2 {
			sub, err := c.Node(node).Follow("draft", "a", pubsub.Options{})
			if err != nil {
				c.Fatal(err)
			}
			all.Go(func() {
				defer sub.Close()
				got := 0
				sub.Each(ctx, func(a persistence.Appended) { got += len(a.Events) })
				if got != edits {
					c.Errorf("node %d: got %d states, want %d", node, got, edits)
				}
			})
		}
		<-time.After(time.Second) // the owner learns of the subscriptions

		for range edits {
			all.Go(func() {
				if _, err := edit.Ask(ctx, c.Node(0), "a", 25_000); err != nil {
					c.Errorf("edit: %v", err)
				}
			})
		}
		all.Wait()
	})
}

// An entity with slow updates works off a backlog while more calls arrive. No reply waits for later calls.
func TestDeadlinesOfSlowUpdates(t *testing.T) {
	const work, backlog = 50 * time.Millisecond, 15
	for _, outcome := range []error{nil, sharding.Reject("full")} {
		meters := persistence.NewState[int]("meter")
		tick := persistence.Update(meters, "tick", func(n int, _ struct{}) (int, error) {
			<-time.After(work)
			return n + 1, outcome
		}, func(n int) int { return n })

		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{meters}}, func(c *holdfasttest.Cluster) {
			var all sync.WaitGroup
			for i := range 100 {
				all.Go(func() {
					<-time.After(time.Duration(i-backlog) * work * 5 / 4)
					ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
					defer cancel()

					if _, err := tick.Ask(ctx, c.Node(0), "a", struct{}{}); err != nil && sharding.CodeOf(err) != sharding.Rejected {
						c.Errorf("call %d: got %v, want %v", i, err, outcome)
					}
				})
			}
			all.Wait()
		})
	}
}
