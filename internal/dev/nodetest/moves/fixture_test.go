package moves

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

const ms = time.Millisecond

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

// jobs is an in-memory type with one shard, whose entities count the jobs that they have finished.
type jobs struct {
	*sharding.Type[int]

	run   sharding.Method[job, int]
	count sharding.Method[struct{}, int]
}

// A job works for Before, runs an empty job on the entity Asks unless that is "", and works for After.
type job struct {
	Before, After time.Duration
	Asks          string
}

func newJobs() *jobs {
	j := &jobs{Type: sharding.NewType[int]("job")}
	j.Handoff = sharding.HandoffTransfer
	j.Shards = 1

	j.count = sharding.Query(j.Type, "count", func(n int, _ struct{}) (int, error) { return n, nil })
	j.run = sharding.HandleContext(j.Type, "run", func(ctx context.Context, _ string, n *int, q job) (int, error) {
		if err := work(ctx, q.Before); err != nil {
			return 0, err
		}
		if q.Asks != "" {
			if _, err := j.run.Ask(ctx, sharding.RouterOf(ctx), q.Asks, job{}); err != nil {
				return 0, err
			}
		}

		*n++
		return *n, work(ctx, q.After)
	})
	return j
}

// work simulates a service that respects its context and never fails.
func work(ctx context.Context, d time.Duration) error {
	if d > 0 && !wait.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}

// cluster has three nodes that host jobs.
type cluster struct {
	*holdfasttest.Cluster

	jobs *jobs
	// owner is the node that initially owns the entity "a".
	owner int
	// via is another node.
	via *holdfast.Node
	// advice counts the warnings that recommend more shards.
	advice atomic.Int32
}

// Write receives the nodes' log.
func (c *cluster) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "raise Settings.Shards") {
		c.advice.Add(1)
	}
	return len(line), nil
}

func (j *jobs) test(t *testing.T, f func(*cluster), others ...sharding.Entity) {
	t.Helper()
	c := &cluster{jobs: j}
	cfg := holdfasttest.Config{
		Runs: 1, Entities: append(others, j.Type), Logger: slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Configure: func(_ int, c *holdfast.Config) { c.Observe.NoMetrics = true },
	}
	holdfasttest.Run(t, cfg, func(kit *holdfasttest.Cluster) {
		time.Sleep(2 * time.Second) // for the first rebalance
		c.Cluster = kit
		for c.owner = 0; !c.owns("job", "a"); {
			c.owner++
		}
		c.via = c.Node((c.owner + 1) % 3)
		f(c)
	})
}

func (c *cluster) owns(entityType, id string) bool {
	n := c.Node(c.owner)
	return n.Owner(entityType, id) == n.Self().ID
}

// findOwned returns n IDs of entities on the owner.
func (c *cluster) findOwned(entityType string, n int) (ids []string) {
	for i := 0; len(ids) < n; i++ {
		if id := fmt.Sprint(i); c.owns(entityType, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (c *cluster) check(err error) {
	if err != nil {
		c.Error(err)
	}
}

// stopOwner stops the owner gracefully, after the calls that have been sent have arrived.
func (c *cluster) stopOwner(ctx context.Context) {
	time.Sleep(10 * ms)
	c.check(c.Node(c.owner).Shutdown(ctx))
}

func (c *cluster) enqueue(id string, n int, q job) {
	for range n {
		c.check(c.jobs.run.Tell(c.Context(), c.via, id, q))
	}
}

func (c *cluster) askWithin(limit time.Duration, id string, q job) error {
	ctx, cancel := context.WithTimeout(c.Context(), limit)
	defer cancel()
	_, err := c.jobs.run.Ask(ctx, c.via, id, q)
	return err
}

// readCount waits for the jobs that were sent through via.
func (c *cluster) readCount(id string) int {
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	n, err := c.jobs.count.Ask(ctx, c.via, id, struct{}{})
	c.check(err)
	return n
}

func (c *cluster) wantCount(id string, want int) {
	if got := c.readCount(id); got != want {
		c.Errorf("%s: got %d jobs, want %d", id, got, want)
	}
}
