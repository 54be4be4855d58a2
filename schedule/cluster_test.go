package schedule_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

var (
	logs = persistence.NewType("log", func(all []int, minute int) []int { return append(slices.Clip(all), minute) })
	add  = persistence.Handle(logs, "add", func(_ []int, minute int) ([]int, error) { return []int{minute}, nil }, func(all []int) int { return len(all) })
	read = persistence.Query(logs, "read", func(all []int, _ struct{}) ([]int, error) { return all, nil })
)

// logging returns a schedule that logs the minute of each occurrence, and then works for 20 seconds.
func logging(expression string) *schedule.Schedule {
	return schedule.New("job", expression, "UTC", func(ctx context.Context, r sharding.Router, due time.Time) error {
		if err := add.Tell(ctx, r, "log", due.Minute()); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Second):
			return nil
		}
	})
}

// until waits for a time after the start of virtual time.
func until(d time.Duration) {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).Add(d)))
}

// wantMinutes waits for as many occurrences as it wants, and compares them.
func wantMinutes(c *holdfasttest.Cluster, want ...int) {
	var got []int
	for deadline := time.Now().Add(5 * time.Minute); len(got) < len(want) && time.Now().Before(deadline); time.Sleep(time.Second) {
		got, _ = read.Ask(c.Context(), c, "log", struct{}{})
	}
	if !slices.Equal(got, want) {
		c.Errorf("got minutes %v, want %v", got, want)
	}
}

func TestOccurrencesUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 2), Entities: []sharding.Entity{logs, logging("1-2 * * * *")}}, func(c *holdfasttest.Cluster) {
		until(65 * time.Second)
		for i := range 3 { // one of them is running the function
			c.Kill(i)
		}
		c.Hurt(time.Minute)
		c.Heal()
		wantMinutes(c, 1, 2)
	})
}

func TestRollingUpdate(t *testing.T) {
	slowtest.Skip(t)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{logs, logging("1,2 * * * *")}}, func(c *holdfasttest.Cluster) {
		until(58 * time.Second)
		for i := range 3 {
			c.Replace(i, logs, logging("1,3 * * * *"))
		}
		wantMinutes(c, 1, 3)
	})
}

func TestFailureIsAProblem(t *testing.T) {
	failing := schedule.New("job", "1 * * * *", "UTC", func(context.Context, sharding.Router, time.Time) error { return errors.New("disk full") })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{failing}}, func(c *holdfasttest.Cluster) {
		until(2 * time.Minute)
		got := c.Node(0).Problems(c.Context()).Problems
		if !slices.ContainsFunc(got, func(p problems.Problem) bool {
			return p.Kind == problems.DaemonFailing && strings.Contains(p.Cause, "schedule/job") && strings.Contains(p.Cause, "disk full")
		}) {
			c.Errorf("got %+v, want the failing schedule", got)
		}
	})
}
