package moves

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

var errUnknown = sharding.Reject("unknown-job")

// An entity that passivates itself during a move is not restarted, whether or not its shard has closed by then.
func TestFinishedJobStaysForgotten(t *testing.T) {
	var starts atomic.Int32
	j := newJobs()
	j.Remember = true
	j.Shards = 30
	sharding.OnStart(j.Type, func(context.Context, string, *int) error {
		starts.Add(1)
		return nil
	})
	finish := sharding.HandleContext(j.Type, "finish", func(ctx context.Context, _ string, _ *int, d time.Duration) (int, error) {
		return 0, errors.Join(work(ctx, d), sharding.Passivate(ctx))
	})

	j.test(t, func(c *cluster) {
		for i, id := range c.findOwned("job", 8) {
			c.check(finish.Tell(c.Context(), c.via, id, time.Duration(i+1)*500*ms))
		}
		c.stopOwner(c.Context())
		time.Sleep(2 * time.Second)
		if got := starts.Swap(0); got != 8 {
			c.Errorf("got %d starts, want 8", got)
		}
	})
}

// A rejected start is retried, also on the next owner, until OnStart calls Passivate.
func TestPassivateInRejectedStart(t *testing.T) {
	starts := map[string]*atomic.Int32{"unknown": {}, "deleted": {}, "closed": {}}
	j := newJobs()
	j.Remember = true
	sharding.OnStart(j.Type, func(ctx context.Context, id string, _ *int) error {
		if n := starts[id].Add(1); id == "unknown" || (id == "deleted" && n == 2) {
			return errors.Join(errUnknown, sharding.Passivate(ctx))
		}
		return errUnknown
	})

	j.test(t, func(c *cluster) {
		for id := range starts {
			if err := c.askWithin(time.Second, id, job{}); !errors.Is(err, errUnknown) {
				c.Errorf("got %v, want the rejection", err)
			}
		}
		time.Sleep(4 * time.Second)
		c.stopOwner(c.Context())
		starts["closed"].Store(0)
		time.Sleep(3 * time.Second)

		if a, b, retries := starts["unknown"].Swap(0), starts["deleted"].Swap(0), starts["closed"].Load(); a != 1 || b != 2 || retries == 0 {
			c.Errorf("got %d, %d and %d starts, want 1, 2 and at least 1", a, b, retries)
		}
	})
}

// A call that expires during OnStart runs only if its handler has no context. The entity keeps its state either way.
func TestCallExpiresDuringStart(t *testing.T) {
	j := newJobs()
	sharding.OnStart(j.Type, func(ctx context.Context, _ string, _ *int) error { return work(ctx, 1500*ms) })
	plain := sharding.Handle(j.Type, "plain", func(n *int, _ job) (int, error) {
		*n++
		return *n, nil
	})

	j.test(t, func(c *cluster) {
		for runs, m := range []sharding.Method[job, int]{j.run, plain} {
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			if _, err := m.Ask(ctx, c.via, m.Name(), job{Before: 5 * ms}); err == nil {
				c.Error("got a reply, want a timeout")
			}
			cancel()

			c.check(c.askWithin(time.Second, m.Name(), job{Before: 5 * ms}))
			c.wantCount(m.Name(), runs+1)
		}
	})
}

// A job that runs in OnStart and always calls Passivate is still retried after a temporary error.
func TestPassivateInFailedStart(t *testing.T) {
	var starts atomic.Int32
	j := newJobs()
	j.Remember = true
	sharding.OnStart(j.Type, func(ctx context.Context, _ string, _ *int) (err error) {
		if starts.Add(1) == 1 {
			err = errors.New("the service is down")
		}
		return errors.Join(err, sharding.Passivate(ctx))
	})

	j.test(t, func(c *cluster) {
		c.enqueue("a", 1, job{})
		time.Sleep(5 * time.Second)
		if got := starts.Swap(0); got != 2 {
			c.Errorf("got %d starts, want 2", got)
		}
	})
}

// A record that cannot be written leaves most of a short shutdown to its later phases.
func TestShortShutdownInStoreOutage(t *testing.T) {
	j := newJobs()
	j.Remember = true
	finish := sharding.HandleContext(j.Type, "finish", func(ctx context.Context, _ string, _ *int, _ job) (int, error) {
		return 0, sharding.Passivate(ctx)
	})

	j.test(t, func(c *cluster) {
		c.wantCount("a", 0)
		c.StoreDown(6 * time.Second)
		c.check(finish.Tell(c.Context(), c.via, "a", job{}))

		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		c.stopOwner(ctx)
	})
}
