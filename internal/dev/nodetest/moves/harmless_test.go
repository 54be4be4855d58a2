//go:build system

package moves

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// These tests cover programs that a longer wait, or holding calls on the old owner, would harm.

func TestPausedCallsStayWithSender(t *testing.T) {
	newJobs().test(t, func(c *cluster) {
		c.enqueue("a", 2, job{Before: 2900 * ms})
		c.Go(c.stopOwner)
		time.Sleep(3200 * ms)
		if err := c.askWithin(time.Second, "b", job{}); err == nil || sharding.MayHaveRun(err) {
			c.Errorf("got %v, want an error for a call that has not run", err)
		}

		accepted := 0
		for accepted < 2000 && c.jobs.run.Tell(c.Context(), c.via, "b", job{}) == nil {
			accepted++
		}
		time.Sleep(3 * time.Second)
		c.wantCount("b", accepted)
	})
}

func TestMoveFitsShortShutdown(t *testing.T) {
	newJobs().test(t, func(c *cluster) {
		c.enqueue("idle", 1, job{})
		c.enqueue("a", 4, job{Before: 3 * time.Second})
		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		c.stopOwner(ctx)

		c.wantCount("idle", 1)
		c.wantCount("a", 4)
	})
}

func TestMoveIgnoresDeferredReplies(t *testing.T) {
	j := newJobs()
	poll := sharding.Query(j.Type, "poll", func(int, struct{}) (int, error) { return 0, sharding.Later(func(func(any, error)) {}) })
	j.test(t, func(c *cluster) {
		c.Go(func(ctx context.Context) { _, _ = poll.Ask(ctx, c.via, "a", struct{}{}) }) // it times out
		began := time.Now()
		c.stopOwner(c.Context())
		if took := time.Since(began); took > time.Second {
			c.Errorf("the shutdown took %v, want at most 1 s", took)
		}
	})
}

// A shard that nested asks keep busy moves soon, and pauses its other entities only briefly.
func TestMoveUnderNestedLoad(t *testing.T) {
	j := newJobs()
	workers := sharding.NewType[int]("worker")
	workers.Handoff = sharding.HandoffTransfer
	process := sharding.HandleContext(workers, "process", func(ctx context.Context, _ string, _ *int, q job) (int, error) {
		return j.run.Ask(ctx, sharding.RouterOf(ctx), "a", q)
	})

	j.test(t, func(c *cluster) {
		for _, id := range c.findOwned("worker", 3) {
			for range 200 {
				c.check(process.Tell(c.Context(), c.via, id, job{Before: 20 * ms}))
			}
		}

		old := c.Node(c.owner).Self().ID
		c.Go(c.stopOwner)
		for range 40 {
			c.check(c.askWithin(time.Second, "quiet", job{}))
			time.Sleep(100 * ms)
		}
		if c.via.Owner("job", "a") == old {
			c.Error("the shard has not moved within 4 s")
		}
	}, workers)
}

func TestStopAlongsideSlowHandler(t *testing.T) {
	j := newJobs()
	j.StopTimeout = 5 * time.Second
	sharding.OnStop(j.Type, func(ctx context.Context, id string, n *int) {
		if id == "idle" && work(ctx, 3*time.Second) == nil {
			*n++
		}
	})

	j.test(t, func(c *cluster) {
		c.enqueue("idle", 1, job{})
		c.enqueue("a", 1, job{Before: 9 * time.Second})
		c.stopOwner(c.Context())
		c.wantCount("idle", 2)
	})
}

// Jobs of 6 s exceed the guarantee, but a move must not cancel one in every queue.
func TestQueuesOfSlowJobs(t *testing.T) {
	const queues, each = 20, 6 * time.Second
	j := newJobs()
	j.Shards = 300
	j.test(t, func(c *cluster) {
		ids := c.findOwned("job", queues)
		for _, id := range ids {
			c.enqueue(id, 4, job{Before: each})
			time.Sleep(each / queues)
		}
		c.stopOwner(c.Context())

		intact := 0
		for _, id := range ids {
			if c.readCount(id) == 4 {
				intact++
			}
		}
		if intact < queues/2 {
			c.Errorf("%d of %d entities have kept their state, want at least half", intact, queues)
		}
	})
}

// A rebalancing has many rounds. If no shard is ever idle, their waits must not add up.
func TestNewNodeRelievesBusyCluster(t *testing.T) {
	without, with := measureRelief(t, sharding.HandoffDrop), measureRelief(t, sharding.HandoffBuffer)
	t.Logf("the new node has its share after %v, or after %v without waiting for idle shards", with, without)
	if with > without+5*time.Second {
		t.Error("waiting has added more than 5 s")
	}
}

// measureRelief returns how long a third node takes to get its share of 1,000 busy shards.
func measureRelief(t *testing.T, policy sharding.Handoff) (took time.Duration) {
	j := newJobs()
	j.Shards = 1000
	j.Handoff = policy
	var startAt atomic.Int64
	configure := func(int, *holdfast.Config) { time.Sleep(time.Until(time.Unix(0, startAt.Load()))) }

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{j.Type}, Configure: configure}, func(c *holdfasttest.Cluster) {
		startAt.Store(time.Now().Add(time.Minute).UnixNano()) // by then, no shard counts as newly assigned
		if err := c.Node(2).Shutdown(c.Context()); err != nil {
			c.Fatal(err)
		}
		time.Sleep(time.Until(time.Unix(0, startAt.Load())) - time.Second)

		var done atomic.Bool
		defer done.Store(true)
		for i := range 4000 {
			c.Go(func(ctx context.Context) {
				for !done.Load() {
					if _, err := j.run.Ask(ctx, c.Node(0), fmt.Sprint(i), job{Before: time.Duration(400+i%200) * ms}); err != nil {
						time.Sleep(100 * ms)
					}
				}
			})
		}

		for took < time.Minute && (c.Node(2) == nil || c.Node(2).Running() < 300) {
			time.Sleep(50 * ms)
			took = time.Since(time.Unix(0, startAt.Load()))
		}
	})
	return took
}

func TestRaiseDrainInUpdate(t *testing.T) {
	j := newJobs()
	var drain atomic.Int64
	configure := func(_ int, c *holdfast.Config) { c.Handoff.Drain = time.Duration(drain.Load()) }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{j.Type}, Configure: configure}, func(c *holdfasttest.Cluster) {
		for i, d := range []time.Duration{15 * time.Second, 0} {
			drain.Store(int64(d))
			for node := range 3 {
				c.Replace(node)
				if got, err := j.run.Ask(c.Context(), c, "a", job{}); got != 3*i+node+1 {
					c.Errorf("got %d and %v, want %d", got, err, 3*i+node+1)
				}
			}
		}
	})
}
