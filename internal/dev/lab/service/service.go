package service

import (
	"errors"
	"fmt"
	"time"
)

// Status of a task, as ECS calls it.
type Status string

// The life of a task, in its order.
const (
	Provisioning   Status = "PROVISIONING"
	Pending        Status = "PENDING"
	Activating     Status = "ACTIVATING"
	Running        Status = "RUNNING"
	Deactivating   Status = "DEACTIVATING"
	Stopping       Status = "STOPPING"
	Deprovisioning Status = "DEPROVISIONING"
	Stopped        Status = "STOPPED"
)

// Health of a task, as one of its two judges sees it.
type Health string

// What a judge may say.
const (
	Unknown   Health = "UNKNOWN"
	Healthy   Health = "HEALTHY"
	Unhealthy Health = "UNHEALTHY"
)

// Task is what the controller knows of a task.
type Task struct {
	ID       string
	Revision int
	Zone     int
	// Order of its start among all tasks of the service.
	Order  int
	Status Status
	// Leaving: it is meant to stop, or has.
	Leaving bool
	// Container is the verdict of the container's check, Target that of the load
	// balancer. Without a check of its own a container that runs is healthy.
	Container, Target Health
	// Protected from scale-in and deployments.
	Protected bool
	// Since when it runs.
	Since time.Time
	// Failed: it ended by itself, or was stopped because it was unhealthy.
	Failed bool
}

func (t Task) live() bool { return !t.Leaving }
func (t Task) healthy() bool {
	return t.Status == Running && t.Container == Healthy && t.Target == Healthy
}

// Config of a service.
type Config struct {
	// Desired is how many tasks there should be.
	Desired int
	// MinimumPercent and MaximumPercent bound a deployment.
	MinimumPercent, MaximumPercent int
	// Grace is how long after its start a task may be unhealthy.
	Grace time.Duration
	// Breaker gives up a deployment whose tasks fail, and Rollback then goes back.
	Breaker, Rollback bool
	// Rebalance moves tasks between zones that differ by more than one.
	Rebalance bool
	// Zones is how many there are.
	Zones int
}

// Validate reports all that is wrong.
func (c Config) Validate() error {
	var errs []error
	if c.Desired < 0 {
		errs = append(errs, fmt.Errorf("service: Config.Desired is %d: it must not be negative", c.Desired))
	}
	if c.MinimumPercent < 0 || c.MinimumPercent > 100 {
		errs = append(errs, fmt.Errorf("service: Config.MinimumPercent is %d: use 0 to 100", c.MinimumPercent))
	}
	if c.MaximumPercent < 100 || (c.MaximumPercent == 100 && c.MinimumPercent == 100) {
		errs = append(errs, fmt.Errorf("service: Config.MaximumPercent is %d with a minimum of %d: a deployment has no room to replace a task", c.MaximumPercent, c.MinimumPercent))
	}
	if c.Grace < 0 {
		errs = append(errs, fmt.Errorf("service: Config.Grace is %v: it must not be negative", c.Grace))
	}
	if c.Zones < 1 {
		errs = append(errs, fmt.Errorf("service: Config.Zones is %d: there must be one", c.Zones))
	}
	return errors.Join(errs...)
}

// bounds of a deployment in tasks: the minimum rounds up, the maximum down.
func (c Config) bounds() (least, most int) {
	return (c.Desired*c.MinimumPercent + 99) / 100, c.Desired * c.MaximumPercent / 100
}

// threshold of failed tasks at which the breaker gives up.
func (c Config) threshold() int { return min(max((c.Desired+1)/2, 3), 200) }

// Rollout is the state of a deployment.
type Rollout string

// States of a deployment.
const (
	InProgress Rollout = "IN_PROGRESS"
	Completed  Rollout = "COMPLETED"
	Failed     Rollout = "FAILED"
)

// Deployment of a revision.
type Deployment struct {
	Revision int
	State    Rollout
	// Failed is how many of its tasks have failed before it was completed.
	Failed int
	Since  time.Time
	Reason string
}

// Controller of one service. It is not safe for concurrent use.
type Controller struct {
	cfg     Config
	primary Deployment
	// stable is the last revision that was completed, 0 for none.
	stable int
	// before is the order of the last task that the current deployment replaces,
	// whatever its revision.
	before int
	// failures in a row, and when to try again after the last.
	failures int
	retry    time.Time
	counted  map[string]bool
	last     int // order of the newest task seen
}

// New makes a controller with no deployment.
func New(cfg Config) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Controller{cfg: cfg, primary: Deployment{State: Completed}, counted: map[string]bool{}}, nil
}

// Config that is in force.
func (c *Controller) Config() Config { return c.cfg }

// Primary is the current deployment.
func (c *Controller) Primary() Deployment { return c.primary }

// Scale changes how many tasks there should be.
func (c *Controller) Scale(desired int) error {
	cfg := c.cfg
	cfg.Desired = desired
	return c.Change(cfg)
}

// Deploy begins a deployment of a revision: every task that is there is replaced,
// also those of the same revision, which is what forcing a new deployment does.
func (c *Controller) Deploy(revision int, now time.Time, reason string) {
	c.primary = Deployment{Revision: revision, State: InProgress, Since: now, Reason: reason}
	c.before = c.last
	c.failures, c.retry = 0, time.Time{}
}

// isOutdated reports whether a task is to be replaced by the current deployment.
func (c *Controller) isOutdated(t Task) bool {
	return t.Revision != c.primary.Revision || t.Order <= c.before
}

// Change replaces the configuration.
func (c *Controller) Change(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	c.cfg = cfg
	return nil
}

// Old reports whether a task is to be replaced by the current deployment.
func (c *Controller) Old(t Task) bool { return c.isOutdated(t) }
