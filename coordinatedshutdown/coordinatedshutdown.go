package coordinatedshutdown

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"
)

// Shutdown holds the shutdown tasks of a process and runs them phase by phase. It does so
// only once, and this documentation calls that execution "the run".
type Shutdown struct {
	deadline time.Duration
	logger   *slog.Logger
	events   Events
	plan     []Phase // in order
	reasons  map[Reason]ReasonFacts

	started chan struct{} // closed when the run starts
	ended   chan struct{} // closed when it finishes

	mu             sync.Mutex
	tasks          [][]*task // by index in plan
	taskCount      int       // of all tasks
	firstOpenPhase int       // phases with a lower index accept no more tasks
	startedAt      time.Time // when the run started
	// report is the current report of the run, except for Spent.
	report Report
}

// task is a step of a phase.
type task struct {
	name  string
	limit time.Duration
	run   func(context.Context) error
}

// New returns a Shutdown with no tasks. It returns an error if [Config.Validate]
// does.
func New(cfg Config) (*Shutdown, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	plan, err := Plan(cfg.phases(), cfg.Deadline)
	if err != nil {
		return nil, err
	}
	return newShutdown(cfg, plan), nil
}

func newShutdown(cfg Config, plan []Phase) *Shutdown {
	s := &Shutdown{
		deadline: cfg.Deadline,
		logger:   cfg.Logger,
		events:   cfg.Events,
		plan:     plan,
		reasons:  maps.Clone(cfg.Reasons),
		started:  make(chan struct{}),
		ended:    make(chan struct{}),
		tasks:    make([][]*task, len(plan)),
		report:   Report{Deadline: cfg.Deadline},
	}
	for _, p := range plan {
		s.report.Phases = append(s.report.Phases, PhaseReport{Name: p.Name, Timeout: p.Timeout})
	}
	return s
}

// AddTask adds a task to a phase. The tasks of a phase run concurrently, and their names
// need not be unique. A task can be added at any time before its phase starts, even by
// another task. Calling the returned cancel function removes the task if it has not
// started.
//
// The context passed to run expires after timeout, unless timeout is 0. At the latest,
// the context expires shortly before the phase times out, so that the task has time to
// return. For example, it expires after 1.9 s in a phase of 2 s. This margin is 5% of the
// phase's timeout, but at most 250 ms.
//
// An error from AddTask wraps [ErrUnknownPhase], [ErrTaskTooLong], [ErrTaskInvalid] or
// [ErrPhaseBegun].
func (s *Shutdown) AddTask(phase, name string, timeout time.Duration, run func(ctx context.Context) error) (cancel func(), err error) {
	at := s.indexOf(phase)
	if at < 0 {
		return nil, fmt.Errorf("%w %q of task %q; the phases are %s", ErrUnknownPhase, phase, name, s.phaseNames())
	}
	p := s.plan[at]
	switch {
	case name == "":
		return nil, fmt.Errorf("%w: it has no name, in phase %s; a name is required", ErrTaskInvalid, phase)
	case run == nil:
		return nil, fmt.Errorf("%w: %s in phase %s has no function", ErrTaskInvalid, name, phase)
	case timeout < 0:
		return nil, fmt.Errorf("%w: %s in phase %s has timeout %s; use a positive one, or 0 for the phase's timeout", ErrTaskInvalid, name, phase, timeout)
	case timeout > p.Timeout:
		return nil, fmt.Errorf("%w: %s wants %s, phase %s has %s; shorten it or raise the phase in Config.Phases", ErrTaskTooLong, name, timeout, phase, p.Timeout)
	}

	t := &task{name: name, limit: taskLimit(p, timeout), run: run}
	s.mu.Lock()
	defer s.mu.Unlock()
	if at < s.firstOpenPhase {
		return nil, fmt.Errorf("%w: %s in phase %s", ErrPhaseBegun, name, phase)
	}
	if s.taskCount == MaxTasks {
		return nil, fmt.Errorf("%w: %s in phase %s is one more than %d", ErrTaskInvalid, name, phase, MaxTasks)
	}

	s.taskCount++
	s.tasks[at] = append(s.tasks[at], t)
	return func() { s.removeTask(at, t) }, nil
}

func (s *Shutdown) removeTask(at int, t *task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.tasks[at], t); i >= 0 {
		s.tasks[at] = slices.Delete(s.tasks[at], i, i+1)
		s.taskCount--
	}
}

func (s *Shutdown) indexOf(phase string) int {
	return slices.IndexFunc(s.plan, func(p Phase) bool { return p.Name == phase })
}

func (s *Shutdown) phaseNames() []string {
	var names []string
	for _, p := range s.plan {
		names = append(names, p.Name)
	}
	return names
}

// Started returns a channel that is closed when the run starts.
func (s *Shutdown) Started() <-chan struct{} { return s.started }

// Ended returns a channel that is closed when the run finishes.
func (s *Shutdown) Ended() <-chan struct{} { return s.ended }

// Reason returns the reason of the run. ok is false before it starts.
func (s *Shutdown) Reason() (r Reason, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report.Reason, s.report.Started
}

// ExitCode returns the process exit code for the shutdown reason, including
// overrides in Config.Reasons. It returns 0 before the run starts.
func (s *Shutdown) ExitCode() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.report.ExitCode
}

// Report returns the progress of the run so far.
func (s *Shutdown) Report() Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.report
	r.Phases = make([]PhaseReport, 0, len(s.report.Phases))
	for _, p := range s.report.Phases {
		r.Phases = append(r.Phases, p.clone())
	}
	if r.Started && !r.Ended {
		r.Spent = time.Since(s.startedAt)
	}
	return r
}
