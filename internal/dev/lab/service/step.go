package service

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Action is something to do.
type Action struct {
	// Stop names a task to stop in order; "" starts one in Zone of Revision.
	Stop     string
	Zone     int
	Revision int
	// Unhealthy: the task is stopped because it is.
	Unhealthy bool
	Reason    string
}

const (
	// patience is how many tasks in a row may fail before the controller pauses.
	patience   = 3
	firstPause = 10 * time.Second
	maxPause   = 5 * time.Minute
)

// Step decides by what tasks there are, those that have stopped lately included.
func (c *Controller) Step(now time.Time, tasks []Task) []Action {
	c.countFailures(now, tasks)
	if c.checkBreaker(now) {
		return nil
	}
	v := c.buildView(now, tasks)
	if c.primary.State == InProgress && len(v.old) == 0 && len(v.fresh) == c.cfg.Desired && v.healthyFresh == c.cfg.Desired {
		c.primary.State = Completed
		c.primary.Reason = "all tasks are healthy"
		c.stable = c.primary.Revision
	}
	if v.healthyFresh > 0 && v.healthyFresh == len(v.fresh) {
		c.failures, c.retry = 0, time.Time{}
	}
	return append(c.planStarts(now, v), c.planStops(v)...)
}

// view is the tasks, sorted out.
type view struct {
	live, old, fresh, sick []Task
	healthy, healthyFresh  int
	least, most            int
}

func (c *Controller) buildView(now time.Time, tasks []Task) view {
	var v view
	v.least, v.most = c.cfg.bounds()
	for _, t := range tasks {
		if !t.live() {
			continue
		}
		v.live = append(v.live, t)
		sick := c.isUnhealthy(now, t)
		switch {
		case c.isOutdated(t):
			v.old = append(v.old, t)
		default:
			v.fresh = append(v.fresh, t)
			if sick {
				v.sick = append(v.sick, t)
			}
		}

		if t.healthy() {
			v.healthy++
			if !c.isOutdated(t) {
				v.healthyFresh++
			}
		}
	}
	return v
}

// isUnhealthy reports whether a task is considered permanently unhealthy.
func (c *Controller) isUnhealthy(now time.Time, t Task) bool {
	return t.Status == Running && (t.Container == Unhealthy || t.Target == Unhealthy) && now.Sub(t.Since) >= c.cfg.Grace
}

// countFailures takes note of tasks that have failed.
func (c *Controller) countFailures(now time.Time, tasks []Task) {
	there := map[string]bool{}
	for _, t := range tasks {
		there[t.ID] = true
		c.last = max(c.last, t.Order)
		if !t.Failed || c.counted[t.ID] {
			continue
		}

		c.counted[t.ID] = true
		if c.isOutdated(t) {
			continue
		}
		if c.primary.State == InProgress {
			c.primary.Failed++
		}

		c.failures++
		if c.failures > patience {
			c.retry = now.Add(min(firstPause<<min(c.failures-patience-1, 10), maxPause))
		}
	}

	for id := range c.counted {
		if !there[id] {
			delete(c.counted, id)
		}
	}
}

// checkBreaker gives up a deployment whose tasks fail, and reports whether there is
// nothing more to do for it.
func (c *Controller) checkBreaker(now time.Time) bool {
	if c.primary.State == InProgress && c.cfg.Breaker && c.primary.Failed >= c.cfg.threshold() {
		reason := fmt.Sprintf("%d tasks of revision %d failed", c.primary.Failed, c.primary.Revision)
		c.primary.State, c.primary.Reason = Failed, reason
		if c.cfg.Rollback && c.stable != 0 && c.stable != c.primary.Revision {
			// The tasks of the last one that completed are not old: they stay.
			c.primary = Deployment{Revision: c.stable, State: InProgress, Since: now, Reason: "rolled back: " + reason}
			c.before, c.failures, c.retry = 0, 0, time.Time{}
		}
	}
	return c.primary.Revision == 0 || c.primary.State == Failed
}

// planStarts returns the tasks that are missing, as far as the maximum allows, and one
// more where zones have drifted apart.
func (c *Controller) planStarts(now time.Time, v view) []Action {
	if now.Before(c.retry) {
		return nil
	}
	missing := c.cfg.Desired - (len(v.fresh) - len(v.sick))
	reason := "(service) has begun a deployment"
	switch {
	case len(v.sick) > 0:
		reason = "(service) replaces an unhealthy task"
	case c.primary.State == Completed:
		reason = "(service) has fewer tasks than desired"
	}

	per := c.zones(v)
	if c.cfg.Rebalance && c.isSettled(v) && slices.Max(per.fresh)-slices.Min(per.fresh) > 1 {
		missing, reason = 1, "(service) rebalances zones"
	}
	var actions []Action
	for range min(missing, v.most-len(v.live)) {
		z := per.smallestZone()
		per.fresh[z]++
		per.live[z]++
		actions = append(actions, Action{Zone: z + 1, Revision: c.primary.Revision, Reason: reason})
	}
	return actions
}

// isSettled reports whether the service is at rest.
func (c *Controller) isSettled(v view) bool {
	return c.primary.State == Completed && len(v.old) == 0 && len(v.fresh) == c.cfg.Desired && v.healthyFresh == c.cfg.Desired
}

// planStops returns the tasks that are too many, as far as the minimum allows.
func (c *Controller) planStops(v view) []Action {
	var actions []Action
	healthy, fresh := v.healthy, len(v.fresh)
	per := c.zones(v)
	stop := func(t Task, unhealthy bool, reason string) {
		if t.healthy() {
			healthy--
		}
		per.live[t.Zone-1]--
		if !c.isOutdated(t) {
			fresh--
			per.fresh[t.Zone-1]--
		}
		actions = append(actions, Action{Stop: t.ID, Unhealthy: unhealthy, Reason: reason})
	}
	for _, t := range v.sick {
		// Its replacement comes first, unless there is no room for it.
		if healthy >= c.cfg.Desired || len(v.live) >= v.most {
			stop(t, true, "Task failed health checks")
		}
	}

	may := func(t Task) bool { return !t.Protected && (!t.healthy() || healthy > v.least) }
	for _, t := range per.stopOrder(v.old, func(t Task) int { return per.live[t.Zone-1] }) {
		if may(t) {
			stop(t, false, "Scaling activity initiated by deployment")
		}
	}

	rest := slices.DeleteFunc(slices.Clone(v.fresh), func(t Task) bool {
		return slices.ContainsFunc(actions, func(a Action) bool { return a.Stop == t.ID })
	})
	for len(v.old) == 0 && fresh-(len(v.sick)-countUnhealthyStops(actions)) > c.cfg.Desired && len(rest) > 0 {
		rest = per.stopOrder(rest, func(t Task) int { return per.fresh[t.Zone-1] })
		if !may(rest[0]) {
			break // a task of a fuller zone waits for the one that was started for it
		}
		stop(rest[0], false, "Scaling activity initiated by service")
		rest = rest[1:]
	}
	return actions
}

// countUnhealthyStops is how many actions stop an unhealthy task.
func countUnhealthyStops(actions []Action) int {
	n := 0
	for _, a := range actions {
		if a.Unhealthy {
			n++
		}
	}
	return n
}

// spread is how many tasks each zone has.
type spread struct{ live, fresh []int }

func (c *Controller) zones(v view) spread {
	s := spread{make([]int, c.cfg.Zones), make([]int, c.cfg.Zones)}
	for _, t := range v.live {
		s.live[t.Zone-1]++
	}
	for _, t := range v.fresh {
		s.fresh[t.Zone-1]++
	}
	return s
}

// smallestZone is the index of the zone with the fewest new tasks, and among those
// with the fewest tasks at all.
func (s spread) smallestZone() int {
	best := 0
	for z := range s.fresh {
		if cmp.Or(cmp.Compare(s.fresh[z], s.fresh[best]), cmp.Compare(s.live[z], s.live[best])) < 0 {
			best = z
		}
	}
	return best
}

// stopOrder puts those first that are best stopped: not protected, of the fullest
// zone, not healthy, the oldest.
func (s spread) stopOrder(tasks []Task, full func(Task) int) []Task {
	tasks = slices.Clone(tasks)
	as := func(b bool) int {
		if b {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(tasks, func(a, b Task) int {
		return cmp.Or(
			cmp.Compare(as(a.Protected), as(b.Protected)), cmp.Compare(full(b), full(a)),
			cmp.Compare(as(a.healthy()), as(b.healthy())), cmp.Compare(a.Order, b.Order),
		)
	})
	return tasks
}
