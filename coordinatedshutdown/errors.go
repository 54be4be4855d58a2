package coordinatedshutdown

import (
	"errors"
	"fmt"
)

var (
	// ErrUnknownPhase means that no phase has that name. Correct the name, or add the
	// phase to Config.Phases.
	ErrUnknownPhase = errors.New("coordinatedshutdown: unknown phase")
	// ErrPhaseBegun is returned by [Shutdown.AddTask] if the shutdown has already reached
	// or passed the task's phase, so the task would never run. Do the task's work
	// immediately, or add the task to a later phase.
	ErrPhaseBegun = errors.New("coordinatedshutdown: phase has already started; the task would never run")
	// ErrTaskTooLong means that a task's timeout is longer than the timeout of its phase.
	// Shorten the task's timeout, or raise the phase's timeout in Config.Phases.
	ErrTaskTooLong = errors.New("coordinatedshutdown: task is longer than its phase")
	// ErrTaskInvalid means that a task has an empty name, a nil function or a negative
	// timeout. It is also returned if [MaxTasks] tasks have already been added.
	ErrTaskInvalid = errors.New("coordinatedshutdown: invalid task")
	// ErrTimeout means that a task or phase exceeded its timeout.
	ErrTimeout = errors.New("coordinatedshutdown: timeout")
	// ErrDeadline means that the whole run exceeded Config.Deadline.
	ErrDeadline = errors.New("coordinatedshutdown: deadline passed")
	// ErrContextEnded is returned by [Shutdown.Run] if its context is already done when
	// Run is called. No phase runs in that case. A common cause is passing the context
	// whose cancellation triggered the shutdown. Pass a separate context instead.
	ErrContextEnded = errors.New("coordinatedshutdown: not run because the context was already done; pass Run a separate context")
	// ErrTaskPanicked means that a task panicked. The log has the stack.
	ErrTaskPanicked = errors.New("coordinatedshutdown: task panicked")
	// ErrTaskExited means that a task called runtime.Goexit.
	ErrTaskExited = errors.New("coordinatedshutdown: task called runtime.Goexit; return instead")
)

// PhaseError is returned by Run if the run stopped before completing its last
// phase.
type PhaseError struct {
	// Phase is the phase in which the run stopped.
	Phase string
	// Task is the first task that failed or timed out. It is empty if the whole run
	// timed out or was canceled.
	Task string
	// Err is the task's error, or wraps ErrTimeout, ErrDeadline or the cause of ctx.
	Err error
}

// Error returns the phase, the task and the cause.
func (e *PhaseError) Error() string {
	if e.Task == "" {
		return fmt.Sprintf("coordinatedshutdown: stopped in phase %s: %v", e.Phase, e.Err)
	}
	return fmt.Sprintf("coordinatedshutdown: aborted in phase %s by task %s: %v", e.Phase, e.Task, e.Err)
}

// Unwrap returns Err.
func (e *PhaseError) Unwrap() error { return e.Err }
