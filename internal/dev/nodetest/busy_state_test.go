package nodetest_test

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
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
				_ = sub.Each(ctx, func(a persistence.Appended) { got += len(a.Events) }) // it runs until ctx is done
				if got != edits {
					c.Errorf("node %d: got %d states, want %d", node, got, edits)
				}
			})
		}

		time.Sleep(time.Second) // the owner learns of the subscriptions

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
			time.Sleep(work)
			return n + 1, outcome
		}, func(n int) int { return n })

		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{meters}}, func(c *holdfasttest.Cluster) {
			var all sync.WaitGroup
			for i := range 100 {
				all.Go(func() {
					time.Sleep(time.Duration(i-backlog) * work * 5 / 4)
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

// A full batch publishes all of its states together. An HTTP stream receives each of them.
func TestStreamOfBusyState(t *testing.T) {
	const votes = 100
	polls := persistence.NewState[int]("poll")
	vote := persistence.Update(polls, "vote", func(sum, n int) (int, error) { return sum + n, nil }, func(sum int) int { return sum })
	handler := func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		api.Follow(m, "GET /{id}", api.Events(polls, func(sum int) any { return sum }, func(persistence.Recorded[int]) any { return "voted" }))
		return m
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{polls}, Handler: handler}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
		defer cancel()

		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://polls/a", http.NoBody)
		if err != nil {
			c.Fatal(err)
		}
		req.Header.Set("Accept", "text/event-stream")
		resp, err := c.Client().Do(req)
		if err != nil {
			c.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()

		time.Sleep(time.Second) // the feed has started

		for range votes {
			if err := vote.Tell(ctx, c.Node(0), "a", 1); err != nil {
				c.Fatal(err)
			}
		}

		got := 0
		for lines := bufio.NewScanner(resp.Body); got < votes && lines.Scan(); {
			got += strings.Count(lines.Text(), "voted")
		}
		if got != votes {
			c.Errorf("got %d states, want %d", got, votes)
		}
	})
}

// A duplicate fails its batch, so the later updates run again. They receive their original requests, although their
// first runs have modified them.
func TestRepeatedUpdateGetsOriginalRequest(t *testing.T) {
	carts := persistence.NewState[map[string]int]("cart")
	merge := persistence.Update(carts, "merge", func(cart, added map[string]int) (map[string]int, error) {
		for item, n := range cart {
			added[item] += n
		}
		return added, nil
	}, func(cart map[string]int) int { return cart["tea"] })
	pause := persistence.Query(carts, "pause", func(cart map[string]int, d time.Duration) (int, error) {
		time.Sleep(d)
		return cart["tea"], nil
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{carts}}, func(c *holdfasttest.Cluster) {
		addTea := func(node int, commandID string) {
			ctx := c.Context()
			if commandID != "" {
				ctx = sharding.CommandID(ctx, commandID)
			}
			if _, err := merge.Ask(ctx, c.Node(node), "a", map[string]int{"tea": 1}); err != nil {
				c.Error(err)
			}
		}

		addTea(0, "first")
		c.Replace(0) // the entity no longer has the ID in memory
		c.Replace(1)
		time.Sleep(5 * time.Second)
		addTea(0, "second")

		var all sync.WaitGroup
		all.Go(func() {
			if _, err := pause.Ask(c.Context(), c.Node(0), "a", time.Second); err != nil {
				c.Error(err)
			}
		})
		for i, id := range []string{"first", "", "", "third", "fourth"} {
			time.Sleep(100 * time.Millisecond)
			all.Go(func() { addTea(i%2, id) })
		}

		all.Wait()

		if got, err := pause.Ask(c.Context(), c.Node(0), "a", 0); got != 6 || err != nil {
			c.Errorf("got %d, %v; want 6", got, err)
		}
	})
}
