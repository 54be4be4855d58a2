package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/rerun"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

// A failing schedule is reported as a schedule. Its key has the name of the node's cluster.
func TestFailingScheduleOnNode(t *testing.T) {
	var keys sync.Map
	job := schedule.New("job", "* * * * *", "UTC", func(ctx context.Context, _ sharding.Router, due time.Time) error {
		keys.Store(sharding.Key(ctx), due)
		return errors.New("the ledger is locked")
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{job}}, func(c *holdfasttest.Cluster) {
		time.Sleep(100 * time.Second)
		if open := c.Node(0).Problems(c.Context()).Problems; len(open) != 1 || open[0].What != "the schedule job keeps failing" || open[0].Do != "holdfast schedules list" {
			c.Errorf("got %+v, want one problem that describes a schedule", open)
		}
		for key, value := range keys.Range {
			if due, _ := value.(time.Time); key == rerun.Key("schedule", "job", fmt.Sprint(due.Unix())) {
				c.Errorf("got the key %s, which every cluster would use", key)
			}
		}
	})
}

// A schedule that has run with a clock 400 days ahead is reported and not repeated. A new name lets it run again.
func TestScheduleAfterWrongClock(t *testing.T) {
	store, seed := memory.New(), uint64(0)
	runWith := func(name string, ahead time.Duration, wantRuns int64, wantProblem string) {
		var runs atomic.Int64
		job := schedule.New(name, "*/5 * * * *", "UTC", func(context.Context, sharding.Router, time.Time) error {
			runs.Add(1)
			return nil
		})

		seed++ // so that the node gets a new ID
		holdfasttest.Run(t, holdfasttest.Config{
			Runs: 1, Seed: seed, Nodes: 1, Entities: []sharding.Entity{job},
			Configure: func(_ int, c *holdfast.Config) {
				c.Journal, c.AcceptChanges = store, []string{"test%23jobs/schedule:job=job-2"}
			},
			Setup: func(context.Context, *holdfasttest.Env) error { // every virtual clock starts at the same time
				time.Sleep(ahead)
				return nil
			},
		}, func(c *holdfasttest.Cluster) {
			time.Sleep(6 * time.Minute)
			var got string
			for _, p := range c.Node(0).Problems(c.Context()).Problems {
				got += p.What + ": " + p.Do
				if p.Kind != problems.DaemonFailing {
					c.Errorf("%s: got the problem %s, want %s", name, p.Kind, problems.DaemonFailing)
				}
			}
			if runs.Load() != wantRuns || !strings.Contains(got, wantProblem) || (got == "") != (wantProblem == "") {
				c.Errorf("%s: got %d runs and the problems %q, want %d and %q", name, runs.Load(), got, wantRuns, wantProblem)
			}
		})
	}

	runWith("job", 400*24*time.Hour, 1, "")
	runWith("job", 0, 0, "does not run until 2001-02-04T00:10:00Z: check the clocks")
	runWith("job-2", time.Hour, 1, "")
}
