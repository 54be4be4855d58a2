//go:build system

package dynamodb

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// startNode starts one node on a new table, and waits until it is idle.
func startNode(t *testing.T, entities ...sharding.Entity) *bank {
	t.Helper()
	s := &bank{table: newFake()}
	store := s.table.open(t, nil)
	s.Rig = rig.New(rig.Config{Nodes: 1, Node: func(*rig.Process) holdfast.Config {
		return holdfast.Config{Cluster: "bank", AppVersion: "1.0.0", Entities: entities, Journal: store, Logger: slog.New(slog.DiscardHandler)}
	}})
	t.Cleanup(s.Close)
	s.settle(t)
	return s
}

// TestCostOfWorkflows checks the manual's table for workflows.
func TestCostOfWorkflows(t *testing.T) {
	slowtest.Skip(t)
	check := func(row string, u units) { checkUnits(t, row, u) }
	synctest.Test(t, func(t *testing.T) {
		type job struct {
			Steps   int
			Limited bool
		}
		limit := workflow.NewLimit("llm", func(string) int { return 5 })
		jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, j job) (n int, err error) {
			var options []workflow.Option
			if j.Limited {
				options = append(options, limit.For("all"))
			}
			for i := 0; i < j.Steps && err == nil; i++ {
				n, err = workflow.Step(ctx, w, "work", func(context.Context) (int, error) {
					pass(500 * time.Millisecond)
					return i, nil
				}, options...)
			}
			return n, err
		})
		jobs.Shards = 50
		without := startNode(t, limit).table.billed()
		s := startNode(t, limit, jobs)
		check("Starting a cluster, per shard of a workflow type", s.table.billed().minus(without).times(1.0/50))
		idle, _ := s.measure(func() { pass(time.Minute) })

		// each returns the cost of one workflow while a number of them run concurrently.
		var ids atomic.Int64
		each := func(concurrent, rounds int, j job) units {
			busy, took := s.measure(func() {
				var clients sync.WaitGroup
				for range concurrent {
					clients.Go(func() {
						for range rounds {
							node, id := s.Places()[0].Now().Node(), fmt.Sprintf("%036d", ids.Add(1))
							err := jobs.Start(t.Context(), node, id, j)
							if err == nil {
								_, err = jobs.Wait(t.Context(), node, id)
							}
							if err != nil {
								t.Error(err)
							}
						}
					})
				}
				clients.Wait()
				pass(4 * time.Minute) // includes the cleanup after a workflow has finished
			})
			return busy.minus(idle.times(took.Minutes())).times(1 / float64(concurrent*rounds))
		}
		each(20, 8, job{}) // claims the shards
		one := each(1, 40, job{Steps: 1})
		check("A workflow with one step", one)
		check("Each further step", each(1, 40, job{Steps: 3}).minus(one).times(0.5))
		check("Extra for a step with a `Limit` that has a free slot", each(1, 40, job{1, true}).minus(one))
		check("Extra for a step behind a full `Limit`, with 20 steps waiting", each(25, 4, job{1, true}).minus(one))
		if os.Getenv(idleEnv) != "" { // set by the long step
			check("Extra for a step behind a full `Limit`, with 1,000 steps waiting", each(workflow.MaxQueue, 3, job{1, true}).minus(one))
		}
	})
}

// TestCostOfDeletion checks the manual's rows for deletions, as the difference between two sizes.
func TestCostOfDeletion(t *testing.T) {
	slowtest.Skip(t)
	const count = 300
	for row, run := range map[string]func(*testing.T, int) (deletion, restart units){
		"Deleting a workflow with one step":                    deleteWorkflows,
		"Expiring an entity with ten appends and a last event": expireCarts,
	} {
		few, _ := run(t, count)
		many, _ := run(t, 2*count)
		checkUnits(t, row, many.minus(few).times(1.0/count))
	}
}

// checkUnits compares a cost with its row in the manual.
func checkUnits(t *testing.T, row string, u units) {
	t.Helper()
	t.Logf("%s: %v", row, u)
	for column, got := range []float64{u.write, u.read} {
		if want := quoted(t, costPage, fmt.Sprintf(`\| %s \|(?:[^|]*\|){%d} ([\d,]+) `, row, column)); math.Abs(got-want) > 0.5+0.1*want {
			t.Errorf("%s: got %.4g, but the manual has %v", row, got, want)
		}
	}
}
