package onecs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// agentTimeout limits the wait for the Exec agent of a new task.
	agentTimeout = 3 * time.Minute
	// sessionTimeout limits one session, which can stay open after its task has died.
	sessionTimeout = 90 * time.Second
	// maxOutput limits the output that is kept of one session, in bytes.
	maxOutput = 16 << 10

	// ECS Exec returns no exit code, so these parts of the output of 'holdfast fault' report its result.
	lineConfirmed = "fault confirmed:"
	lineReverted  = "fault reverted:"
	lineFailed    = "holdfast: "
	// lineRejected is printed by the aws command if ECS has rejected the request, so that the command has not run.
	lineRejected = "when calling the ExecuteCommand operation"
)

// session is one run of 'holdfast fault' in a task.
type session struct {
	task, command string
	cancel        context.CancelFunc
	printed       wait.Signal
	done          chan struct{}
	err           error // valid after done is closed

	mu     sync.Mutex
	output string
}

// startSessions runs 'holdfast fault' in tasks concurrently. faults maps each task to the command's arguments. The
// caller must call closeSessions.
func (t *Target) startSessions(ctx context.Context, faults map[string]string) ([]*session, error) {
	if err := chaos.Able(t, chaos.Killing); err != nil {
		return nil, err
	}
	for id, fault := range faults {
		if err := t.checkDryRun(ctx, "holdfast fault "+fault, id); err != nil {
			return nil, err
		}
	}

	var sessions []*session
	for id, fault := range faults {
		running, cancel := context.WithCancel(ctx)
		s := &session{task: id, command: "/holdfast fault " + fault, cancel: cancel, printed: wait.NewSignal(), done: make(chan struct{})}
		sessions = append(sessions, s)
		go func() {
			defer close(s.done)
			s.err = t.runSession(running, s)
		}()
	}
	return sessions, nil
}

// runSession runs a session's command. It retries only after errors which prove that the command has not run.
func (t *Target) runSession(ctx context.Context, s *session) error {
	deadline := time.Now().Add(agentTimeout)
	for {
		attempt, cancel := context.WithTimeout(ctx, sessionTimeout)
		err := t.cfg.Exec.Execute(attempt, s.task, t.findContainer(), s.command, s)
		cancel()

		unready := s.hasPrinted("TargetNotConnectedException") || s.hasPrinted("execute command agent")
		if err == nil || !unready || time.Now().After(deadline) {
			return err
		}
		if !t.service.EnableExecuteCommand && s.hasPrinted("InvalidParameterException") {
			return fmt.Errorf("onecs: ECS Exec is disabled for the service: %w", err)
		}

		t.cfg.Logger.InfoContext(ctx, "waiting for the exec agent", slog.String("task", s.task))
		if !wait.Sleep(ctx, pollEvery) {
			return err
		}
		s.mu.Lock()
		s.output = ""
		s.mu.Unlock()
	}
}

// Write implements [io.Writer].
func (s *session) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.output += string(b[:min(len(b), maxOutput-len(s.output))])
	s.printed.Notify()
	return len(b), nil
}

func (s *session) hasPrinted(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.output, text)
}

func (s *session) hasFailed() bool { return s.hasPrinted(lineFailed) || s.hasPrinted(lineRejected) }

func (s *session) awaitConfirmation() error {
	for finished := false; !s.hasPrinted(lineConfirmed); {
		if finished {
			start := max(0, strings.Index(s.output, lineFailed)) // skips the plugin's greeting
			output := strings.Join(strings.Fields(s.output[start:]), " ")
			return errors.Join(fmt.Errorf("onecs: task %s has not confirmed '%s'; the output was %q", s.task, s.command, output), s.err)
		}

		select {
		case <-s.printed:
		case <-s.done:
			finished = true
		}
	}
	return nil
}

func awaitConfirmations(sessions []*session) error {
	var errs []error
	for _, s := range sessions {
		errs = append(errs, s.awaitConfirmation())
	}
	return errors.Join(errs...)
}

func closeSessions(sessions []*session) {
	for _, s := range sessions {
		s.cancel()
	}
	for _, s := range sessions {
		<-s.done
	}
}
