package healthy_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// seeds returns the number of cases to generate.
func seeds(t *testing.T) uint64 {
	t.Helper()
	n, err := strconv.ParseUint(cmp.Or(os.Getenv("HOLDFAST_HEALTHY_SEEDS"), "3"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// A workload that would complete every call in time without admission control sees no
// rejection and no timeout.
func TestGeneratedWorkloads(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster for each workload")
	}
	t.Parallel()
	for seed := range seeds(t) {
		t.Run(fmt.Sprint(seed+1), func(t *testing.T) {
			t.Parallel()
			feasible(t, seed+1).run(t)
		})
	}
}

// In these workloads, the past is a poor guide to how long a call will wait.
func TestUnpredictableWorkloads(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster for each workload")
	}
	t.Parallel()
	for name, w := range map[string]workload{
		"reads behind a write": {shards: 1, store: storeSpec{latency: 200 * ms}, clients: []client{
			{kind: command, entities: 1, calls: 12, workers: 2},
			{kind: command, entities: 1, calls: 1, start: 5 * time.Second},
			{kind: query, entities: 1, calls: 500, start: 5010 * ms, timeout: 2 * time.Second},
		}},
		"fast calls after slow ones": {shards: 1, clients: []client{
			{kind: job, entities: 1, calls: 4, takes: 2 * time.Second},
			{kind: job, entities: 1, calls: 50, takes: 5 * ms, start: time.Minute},
		}},
		"slow calls that overlap briefly": {shards: 1, clients: []client{
			{kind: job, entities: 1, calls: 8, takes: 4 * time.Second, gap: 3900 * ms},
		}},
		"store that starts slowly": {shards: 4, store: storeSpec{latency: 5 * ms, changed: 600 * ms, lasts: 3 * time.Second}, clients: []client{
			{kind: command, calls: 1000, gap: 5 * ms},
		}},
		"burst on a slow store": {shards: 1, store: storeSpec{latency: 700 * ms}, clients: []client{
			{kind: command, calls: 900, timeout: 1850 * ms},
		}},
		"burst after a canceled call": {nodes: 1, shards: 1, store: storeSpec{latency: 700 * ms}, clients: []client{
			{kind: command, calls: 1}, // shows that the latency is not due to a queue
			{kind: command, calls: 50, start: 2 * time.Second, gap: 300 * ms},
			{kind: command, calls: 1, start: 10 * time.Second, disturbs: true, cancelAfter: 500 * ms},
			{kind: command, calls: 300, start: 12 * time.Second, timeout: 5 * time.Second},
		}},
		"burst after a flood": {nodes: 1, shards: 1, store: storeSpec{slots: 2, latency: 20 * ms}, clients: []client{
			{kind: command, calls: 1500, gap: 7 * ms, timeout: 2 * time.Second, disturbs: true},
			{kind: command, calls: 60, start: 12500 * ms, timeout: 2 * time.Second},
		}},
		"import with fixed workers": {nodes: 3, shards: 16, store: storeSpec{slots: 1, latency: 5 * ms}, clients: []client{
			{kind: command, calls: 2000, workers: 450},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w.run(t)
		})
	}
}

// run plays w on a cluster, and fails the test if any call fails.
func (w workload) run(t *testing.T) {
	t.Helper()
	store := &store{storeSpec: w.store}
	counters := persistence.NewState[int]("counter")
	counters.Shards, counters.PassivateAfter = w.shards, time.Hour
	add := persistence.Update(counters, "add", func(n int, _ time.Duration) (int, error) { return n + 1, nil }, func(n int) int { return n })
	read := persistence.Query(counters, "read", func(n int, _ time.Duration) (int, error) { return n, nil })
	workers := sharding.NewType[struct{}]("worker")
	workers.Shards, workers.StuckAfter = w.shards, -1
	work := sharding.Handle(workers, "work", func(_ *struct{}, d time.Duration) (int, error) { time.Sleep(d); return 0, nil })
	methods := map[kind]sharding.Method[time.Duration, int]{command: add, query: read, job: work}
	slow := wrapped{counters, func(j journal.Journal) journal.Journal { return delayedStore{j, store} }}

	var failures failures
	nodes := cmp.Or(w.nodes, 2)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: nodes, Entities: []sharding.Entity{slow, workers}}, func(c *holdfasttest.Cluster) {
		time.Sleep(20 * time.Second) // the shards are balanced by then
		for i := range 24 {          // starts and claims the shards
			for _, m := range []sharding.Method[time.Duration, int]{add, work} {
				if _, err := m.Ask(c.Context(), c.Node(0), fmt.Sprint("first-", i), 0); err != nil {
					c.Fatal(err)
				}
			}
		}
		store.start()
		w.play(func(client, n int, id string) {
			cl, ctx := w.clients[client], context.Background()
			if cl.timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, cl.timeout)
				defer cancel()
			}
			if cl.cancelAfter > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithCancel(ctx)
				time.AfterFunc(cl.cancelAfter, cancel)
			}
			if _, err := methods[cl.kind].Ask(ctx, c.Node(n%nodes), id, cl.takes); !cl.disturbs {
				failures.add(err)
			}
		})
	})
	if n := failures.count.Load(); n > 0 {
		t.Errorf("%d calls failed, the first with %v\n%v", n, failures.first, w)
	}
}

type failures struct {
	count atomic.Int64
	first error
}

func (f *failures) add(err error) {
	if err != nil && f.count.Add(1) == 1 {
		f.first = err
	}
}
