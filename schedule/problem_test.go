package schedule_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/rerun"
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
