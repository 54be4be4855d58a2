package moves

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Handlers can ask their own shard during a move, also if their client sends each call right after the previous reply.
func TestNestedAskDuringMove(t *testing.T) {
	newJobs().test(t, func(c *cluster) {
		c.Go(c.stopOwner)
		for range 20 {
			c.check(c.askWithin(time.Second, "a", job{Before: 200 * ms, Asks: "b"}))
		}

		c.wantCount("a", 20)
		c.wantCount("b", 20)
		if n := c.advice.Load(); n > 0 {
			c.Errorf("got %d warnings, want none", n)
		}
	})
}

// The backlog of an entity does not use up the time of a handler that asks its neighbor.
func TestNestedAskAlongsideBacklog(t *testing.T) {
	products := newJobs()
	products.Handoff = sharding.HandoffBuffer
	carts := sharding.NewType[int]("cart")
	carts.Handoff = sharding.HandoffTransfer
	add := sharding.HandleContext(carts, "add", func(ctx context.Context, _ string, items *int, product string) (int, error) {
		time.Sleep(200 * ms)
		if _, err := products.count.Ask(ctx, sharding.RouterOf(ctx), product, struct{}{}); err != nil {
			return 0, err
		}
		*items++
		return *items, work(ctx, 1300*ms)
	})

	products.test(t, func(c *cluster) {
		cart := c.findOwned("cart", 1)[0]
		c.enqueue("a", 39, job{Before: 100 * ms})
		c.Go(c.stopOwner)
		for want := 1; want <= 2; want++ {
			if got, err := add.Ask(c.Context(), c.via, cart, "b"); got != want {
				c.Errorf("got %d items and %v, want %d", got, err, want)
			}
		}
	}, carts)
}

func TestMailboxOrderAcrossSenders(t *testing.T) {
	documents := sharding.NewType[[]int]("document")
	documents.Handoff = sharding.HandoffTransfer
	edit := sharding.HandleContext(documents, "edit", func(ctx context.Context, _ string, edits *[]int, n int) ([]int, error) {
		*edits = append(*edits, n)
		return *edits, work(ctx, 250*ms)
	})

	newJobs().test(t, func(c *cluster) {
		id := c.findOwned("document", 1)[0]
		for n := range 12 {
			c.check(edit.Tell(c.Context(), c.Node(n%3), id, n))
			time.Sleep(50 * ms)
		}

		c.stopOwner(c.Context())
		if got, err := edit.Ask(c.Context(), c.via, id, 12); len(got) != 13 || !slices.IsSorted(got) {
			c.Errorf("got %v and %v, want 13 edits in order", got, err)
		}
	}, documents)
}

// newImports returns a durable type, and a command that works for the given time and returns the number of rows.
func newImports() (*persistence.Type[int, int], sharding.Method[time.Duration, int]) {
	imports := persistence.NewType("import", func(sum, n int) int { return sum + n })
	addRow := persistence.HandleResult(imports, "add-row", func(ctx context.Context, _ persistence.Result[int], d time.Duration) ([]int, error) {
		return []int{1}, work(ctx, d)
	}, func(r persistence.Result[int]) int { return r.State })
	return imports, addRow
}

func TestLongBacklogLosesNoTell(t *testing.T) {
	imports, addRow := newImports()
	newJobs().test(t, func(c *cluster) {
		const backlog = 14 * time.Second
		times := []time.Duration{70 * ms, 700 * ms, 1900 * ms}
		ids := c.findOwned("import", len(times))
		for i, each := range times {
			for range backlog / each {
				c.check(addRow.Tell(c.Context(), c.via, ids[i], each))
			}
		}

		c.stopOwner(c.Context())
		for i, each := range times {
			if got, err := addRow.Ask(c.Context(), c.via, ids[i], 0); got != int(backlog/each)+1 {
				c.Errorf("with %v per row: got %d rows and %v, want %d", each, got, err, backlog/each+1)
			}
		}
	}, imports)
}

// The calls that a move has delayed arrive together. That must not overflow a mailbox that is large enough otherwise.
func TestSmallMailboxAfterPause(t *testing.T) {
	j := newJobs()
	j.Mailbox = 32
	j.test(t, func(c *cluster) {
		// One of the senders becomes the owner.
		senders := map[string]sharding.Router{"b": c.via, "c": c.Node((c.owner + 2) % 3)}
		c.enqueue("a", 2, job{Before: 2900 * ms})
		c.Go(c.stopOwner)
		for range 400 {
			for id, via := range senders {
				c.check(j.run.Tell(c.Context(), via, id, job{Before: 10 * ms}))
			}
			time.Sleep(20 * ms)
		}

		time.Sleep(2 * time.Second)
		c.wantCount("b", 400)
		c.wantCount("c", 400)

		// Once the entity has caught up, the limit applies again.
		for range 100 {
			_ = j.run.Tell(c.Context(), c.via, "b", job{Before: 50 * ms}) // only a local sender gets the rejection
		}
		time.Sleep(2 * time.Second)
		c.wantCount("b", 400+j.Mailbox)
	})
}

func TestWarningForOwnMove(t *testing.T) {
	newJobs().test(t, func(c *cluster) {
		c.Go(c.stopOwner)
		err := c.askWithin(4*time.Second, "a", job{Before: 3500 * ms, Asks: "b"})
		if n := c.advice.Load(); err == nil || n != 1 {
			c.Errorf("got %v and %d warnings, want a timeout and one warning", err, n)
		}
	})
}

func TestCanceledTimersAreCounted(t *testing.T) {
	j := newJobs()
	j.Handoff = sharding.HandoffBuffer
	arm := sharding.HandleContext(j.Type, "arm", func(ctx context.Context, _ string, _ *int, d time.Duration) (int, error) {
		return 0, sharding.StartTimer(ctx, sharding.Timer{Name: d.String(), After: d, Method: "run", Request: job{}})
	})

	j.test(t, func(c *cluster) {
		for _, d := range []time.Duration{ms, time.Minute, time.Hour} {
			_, err := arm.Ask(c.Context(), c.via, "a", d)
			c.check(err)
		}

		owner := c.Node(c.owner)
		c.stopOwner(c.Context())
		if got := owner.Stats()["job"]; got.TimersCanceled != 2 || got.LostTells != 0 {
			c.Errorf("got %d canceled timers and %d lost tells, want 2 and 0", got.TimersCanceled, got.LostTells)
		}
	})
}
