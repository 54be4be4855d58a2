package coordinatedshutdown

import (
	"log/slog"
	"slices"
	"strings"
	"time"
)

// Outcome is the result of a phase.
type Outcome uint8

// The outcomes.
const (
	// Pending: not run yet.
	Pending Outcome = iota
	// Running: in progress.
	Running
	// Done: all tasks succeeded, or there were none.
	Done
	// Failed: a task returned an error, but none timed out.
	Failed
	// Overdue: the phase timed out before all tasks returned.
	Overdue
	// Cut: the phase was interrupted because the run's deadline passed or its
	// context was canceled.
	Cut
	// Skipped: the phase did not run. It was disabled, [Shutdown.RunFrom] started at a
	// later phase, or the shutdown stopped before reaching it.
	Skipped
)

// String returns the name used in logs.
func (o Outcome) String() string {
	return [...]string{"pending", "running", "done", "failed", "overdue", "cut", "skipped"}[min(o, Skipped)]
}

// Report describes the outcome and duration of a run and its phases.
type Report struct {
	// Started is set once the run has started.
	Started bool
	// Ended is set once the run has finished.
	Ended bool
	// Reason is why the shutdown was started.
	Reason Reason
	// ReasonName and ExitCode are the name and the exit code of Reason. See
	// Config.Reasons.
	ReasonName string
	ExitCode   int
	// Err is the error that [Shutdown.Run] returns. It is set when the run finishes.
	Err error
	// Spent is the time elapsed so far, and Deadline is its limit.
	Spent, Deadline time.Duration
	// Phases in their order.
	Phases []PhaseReport
}

// PhaseReport is the part of a Report about one phase.
type PhaseReport struct {
	Name    string
	Outcome Outcome
	// Spent is the duration of the phase, and Timeout is its limit.
	Spent, Timeout time.Duration
	// Tasks that were started, in the order in which they were added.
	Tasks []TaskReport
}

// TaskReport is the part of a Report about one task.
type TaskReport struct {
	Name  string
	Spent time.Duration
	// Err is nil after success.
	Err error
	// Hung means that the task did not return before the end of its phase. Its
	// goroutine may still be running.
	Hung bool
}

// String returns the time of each phase on one line, without phases that did nothing.
func (r Report) String() string {
	var b strings.Builder
	for _, p := range r.Phases {
		if p.Outcome == Pending || p.Outcome == Skipped || len(p.Tasks) == 0 {
			continue
		}
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(p.Name + "=" + round(p.Spent).String() + "/" + p.Timeout.String())
		if p.Outcome != Done {
			b.WriteString("(" + p.Outcome.String() + ")")
		}
	}

	if b.Len() == 0 {
		return "none"
	}
	return b.String()
}

// Hung returns the names of the hung tasks in the form "phase/task".
func (r Report) Hung() []string {
	var names []string
	for _, p := range r.Phases {
		for _, t := range p.Tasks {
			if t.Hung {
				names = append(names, p.Name+"/"+t.Name)
			}
		}
	}
	return names
}

func (r Report) attrs() []any {
	attrs := []any{
		slog.String("reason", r.ReasonName),
		slog.Int("exit_code", r.ExitCode),
		slog.Duration("spent", round(r.Spent)),
		slog.Duration("deadline", r.Deadline),
		slog.String("phases", r.String()),
	}
	if hung := r.Hung(); len(hung) > 0 {
		attrs = append(attrs, slog.String("hung_tasks", strings.Join(hung, " ")))
	}
	if r.Err != nil {
		attrs = append(attrs, slog.String("error", r.Err.Error()))
	}
	return attrs
}

func round(d time.Duration) time.Duration {
	if d < time.Millisecond {
		return d.Round(time.Microsecond)
	}
	return d.Round(time.Millisecond)
}

func (p PhaseReport) clone() PhaseReport {
	p.Tasks = slices.Clone(p.Tasks)
	return p
}
