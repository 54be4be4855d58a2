package coordinatedshutdown

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"
)

const (
	// DefaultDeadline is the default time limit for a whole shutdown. It fits within the
	// 120 s that AWS Fargate allows at most between SIGTERM and SIGKILL. On ECS, set
	// stopTimeout in the task definition at least 5 s higher than the deadline.
	DefaultDeadline = 110 * time.Second
	// MaxTasks is the maximum number of tasks.
	MaxTasks = 1000
)

// Config configures a [Shutdown]. The zero value is valid.
type Config struct {
	// Deadline is the time limit of the whole run. Defaults to DefaultDeadline.
	Deadline time.Duration
	// StopTimeout is how long the platform lets the process run after SIGTERM. On ECS
	// that is the task's stopTimeout, and on Kubernetes it is the pod's
	// terminationGracePeriodSeconds. See [LookUpStopTimeout].
	//
	// If StopTimeout is set, Deadline must be shorter by at least [StopMargin]. For
	// example, a StopTimeout of 120 s allows a Deadline of up to 115 s. Zero means that
	// the timeout is unknown, so Deadline is not checked against StopTimeout.
	StopTimeout time.Duration
	// Phases modifies standard phases or adds new ones; see [Merge]. The sum of all
	// timeouts must not exceed Deadline.
	Phases []Phase
	// PhaseTimeout is the timeout of added phases without one. Defaults to
	// DefaultPhaseTimeout.
	PhaseTimeout time.Duration
	// Reasons defines the program's own shutdown reasons, whose numbers start at
	// [CustomReason]. An entry for a standard reason overrides that reason's exit code.
	Reasons map[Reason]ReasonFacts
	// Logger receives failures and the final summary. By default they are discarded.
	Logger *slog.Logger
	// Events are callbacks for metrics and logs.
	Events Events
}

// Events holds callbacks that report the progress of a shutdown. They are called by the goroutine
// that runs the shutdown, so they must not block. Any of them may be nil.
type Events struct {
	// Started is called when the run starts.
	Started func(Reason)
	// PhaseStarted is called when a phase with tasks starts.
	PhaseStarted func(phase string)
	// PhaseEnded is called when a phase with tasks finishes.
	PhaseEnded func(PhaseReport)
	// Ended is called when the run finishes.
	Ended func(Report)
}

// Validate checks the configuration and returns all problems as one joined error.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	if c.Deadline < 0 {
		errs = append(errs, fmt.Errorf("coordinatedshutdown: Config.Deadline is %s; use a positive duration, or 0 for %s", c.Deadline, DefaultDeadline))
	}

	if c.StopTimeout != 0 && c.Deadline > c.StopTimeout-StopMargin {
		errs = append(errs, fmt.Errorf("coordinatedshutdown: Config.Deadline is %s, but the platform kills the process %s after SIGTERM: "+
			"raise the task's stopTimeout to %s (on Kubernetes terminationGracePeriodSeconds: %.0f), or lower the deadline (and the phases) to %s",
			c.Deadline, c.StopTimeout, c.Deadline+StopMargin, math.Ceil((c.Deadline+StopMargin).Seconds()), max(c.StopTimeout-StopMargin, 0)))
	}

	if c.PhaseTimeout < 0 {
		errs = append(errs, fmt.Errorf("coordinatedshutdown: Config.PhaseTimeout is %s; use a positive duration, or 0 for %s", c.PhaseTimeout, DefaultPhaseTimeout))
	}
	for _, r := range slices.Sorted(maps.Keys(c.Reasons)) {
		f := c.Reasons[r]
		switch {
		case f.ExitCode < 0 || f.ExitCode > 124:
			errs = append(errs, fmt.Errorf("coordinatedshutdown: Config.Reasons[%d] has exit code %d; use 0 to 124, those above belong to shells and container runtimes", r, f.ExitCode))
		case r >= CustomReason && f.Name == "":
			errs = append(errs, fmt.Errorf("coordinatedshutdown: Config.Reasons[%d] has no name; a name is required", r))
		case r < CustomReason && r >= reasonCount:
			errs = append(errs, fmt.Errorf("coordinatedshutdown: Config.Reasons[%d] is not a standard reason; custom reasons start at %d", r, CustomReason))
		}
	}

	if _, err := Plan(c.phases(), max(c.Deadline, 0)); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// phases returns all phases, unordered.
func (c Config) phases() []Phase {
	added := slices.Clone(c.Phases)
	standard := Standard()
	for i, p := range added {
		if p.Timeout == 0 && !slices.ContainsFunc(standard, func(s Phase) bool { return s.Name == p.Name }) {
			added[i].Timeout = c.PhaseTimeout
		}
	}
	return Merge(standard, added)
}

func (c Config) withDefaults() Config {
	if c.Deadline == 0 {
		c.Deadline = DefaultDeadline
	}
	if c.PhaseTimeout == 0 {
		c.PhaseTimeout = DefaultPhaseTimeout
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
