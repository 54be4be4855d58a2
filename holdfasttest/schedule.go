package holdfasttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/internal/wiring/scheduled"
	"github.com/holdfast-go/holdfast/sharding"
)

// maxScheduleFailures is how often a schedule's function may fail before RunSchedule fails the test.
const maxScheduleFailures = 5

var errNoSchedule = errors.New("no ready node has a schedule with that name")

// RunSchedule runs the function of the named schedule immediately, and blocks until the run has
// finished. The function receives due, rounded down to a second. due may be any time in the past or
// the future, and the clock does not jump to it.
//
// The run has the same guarantees as a regular one: it is retried after an error or a crash, and its
// commands take effect once for each value of due. A rejection finishes it. RunSchedule fails the
// test if the function fails five times, or if the schedule is unavailable or busy with another run
// for 90 seconds.
func (c *Cluster) RunSchedule(name string, due time.Time) {
	c.Helper()
	due = due.Truncate(time.Second)
	c.history.note(fmt.Sprintf("run schedule %q for %s", name, due.Format(time.RFC3339)))
	c.awaitSchedule(name, func(ctx context.Context, s scheduled.Managed, r sharding.Router) (bool, error) {
		_, err := s.Operate(ctx, r, scheduled.Operation{Due: due, AnyTime: true})
		return true, err
	})
	c.awaitSchedule(name, func(ctx context.Context, s scheduled.Managed, _ sharding.Router) (bool, error) {
		status, err := s.Status(ctx)
		run := status.Current
		if run == nil || !run.Manual || !run.Due.Equal(due) {
			return true, err
		}
		if run.Failures >= maxScheduleFailures {
			c.Fatalf("holdfasttest: schedule %q has failed %d times: %s", name, run.Failures, run.Cause)
		}
		return false, nil
	})
}

// awaitSchedule calls f until it returns true without an error. It fails the test if errors persist.
func (c *Cluster) awaitSchedule(name string, f func(context.Context, scheduled.Managed, sharding.Router) (bool, error)) {
	c.Helper()
	for deadline := time.Now().Add(liveWithin); ; time.Sleep(100 * time.Millisecond) {
		done, err := false, errNoSchedule
		if s, r := c.findSchedule(name); s != nil {
			ctx, cancel := context.WithTimeout(c.ctx, sharding.DefaultTimeout)
			done, err = f(ctx, s, r)
			cancel()
		}
		switch {
		case err == nil && done:
			return
		case err == nil:
			deadline = time.Now().Add(liveWithin) // Settings.Timeout limits the function
		case time.Now().After(deadline):
			c.Fatalf("holdfasttest: schedule %q: %v", name, err)
		}
	}
}

// findSchedule returns the schedule on a random ready node, and that node. It returns nil if no ready node has it.
func (c *Cluster) findSchedule(name string) (scheduled.Managed, sharding.Router) {
	ready := c.rig.Serving()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range c.rnd.Perm(len(ready)) {
		hosted := c.schedules[ready[i]]
		if at := slices.IndexFunc(hosted, func(s scheduled.Managed) bool {
			current, formerly := s.Names()
			return name == current || (name == formerly && formerly != "")
		}); at >= 0 {
			return hosted[at], ready[i].Node()
		}
	}
	return nil, nil
}

// addSchedule records e if it is a schedule, and forgets the schedules of dead processes.
func (c *Cluster) addSchedule(p *rig.Process, e sharding.Entity) {
	s, ok := e.(scheduled.Managed)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for old := range c.schedules {
		if old.Life().Err() != nil {
			delete(c.schedules, old)
		}
	}
	c.schedules[p] = append(c.schedules[p], s)
}
