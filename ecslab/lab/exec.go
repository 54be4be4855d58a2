//go:build linux

package lab

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/service"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// execAgentDelay is the time from the start of a task until its Exec agent is running.
	execAgentDelay = 15 * time.Second
	// maxSessions limits the sessions of a task to which no client has connected yet.
	maxSessions = 100
	// outputDelay is the time from the start of a command until the SSM agent forwards its output.
	outputDelay = time.Second
	// sessionIdleTimeout is the time after which AWS closes a session whose agent has died.
	sessionIdleTimeout = 20 * time.Minute
)

// describeExecAgent returns the status of a task's Exec agent, or "" if ECS Exec is disabled. l.mu must be held.
func (l *Lab) describeExecAgent(t *instance) string {
	switch {
	case !bool(l.cfg.Stack.Service.EnableExecuteCommand):
		return ""
	case bool(l.cfg.Stack.Container().ReadonlyRootFilesystem), t.proc != nil && t.proc.Ended():
		return "STOPPED"
	case t.task.Status != service.Running || time.Since(t.task.Since) < execAgentDelay:
		return "PENDING"
	}
	return "RUNNING"
}

// OpenSession implements ECS Exec for package api.
func (b backend) OpenSession(id, command string) (string, error) {
	l := b.lab
	l.mu.Lock()
	defer l.mu.Unlock()

	t := l.findTask(id)
	switch {
	case t == nil || len(t.sessions) >= maxSessions:
		return "", errors.New("lab: the task accepts no more sessions")
	case !l.cfg.Stack.Allows("ssmmessages:OpenControlChannel") || !l.cfg.Stack.Allows("ssmmessages:OpenDataChannel"):
		return "", errors.New("lab: the task's role does not allow the Exec agent to connect")
	case t.sessions == nil:
		// A running agent may not have connected yet. Rejecting the first request exposes every client that does not retry.
		t.sessions = map[string]string{}
		l.logEvent(event{Event: "exec", Task: id, Detail: "not connected"})
		return "", errors.New("lab: the Exec agent has not connected yet")
	}

	token := rand.Text()
	t.sessions[token] = command
	return fmt.Sprintf("http://%s/sessions/%s/%s", vpc.API(), id, token), nil
}

// serveSession runs the command of a session and streams its output. As on AWS, the exit code is not transmitted.
func (l *Lab) serveSession(w http.ResponseWriter, r *http.Request) {
	id, token, command := r.PathValue("task"), r.PathValue("token"), ""
	l.mu.Lock()
	t := l.findTask(id)
	if t != nil {
		command = t.sessions[token]
		delete(t.sessions, token)
	}
	l.mu.Unlock()
	if command == "" {
		http.NotFound(w, r)
		return
	}

	l.logEvent(event{Event: "exec", Task: id, Detail: command})
	ctx := r.Context()
	forwardAt := time.Now().Add(outputDelay)
	awaitAgent := func() bool {
		wait.Sleep(ctx, time.Until(forwardAt))
		return !t.proc.Ended()
	}
	if err := t.proc.RunSession(ctx, terminal{w, awaitAgent}, strings.Fields(command)...); err != nil {
		l.logEvent(event{Event: "exec", Task: id, Detail: "failed: " + err.Error()})
		wait.Sleep(ctx, outputDelay) // a dying container kills the command before its own exit is visible
	}

	// Only the agent closes a session, and it dies with its container.
	if !awaitAgent() {
		l.logEvent(event{Event: "exec", Task: id, Detail: "hanging"})
		wait.Sleep(ctx, sessionIdleTimeout)
	}
}

// terminal sends output with the line endings of a terminal.
type terminal struct {
	w http.ResponseWriter
	// awaitAgent waits until the agent forwards output, and reports whether it is still running.
	awaitAgent func() bool
}

// Write implements [io.Writer].
func (t terminal) Write(b []byte) (int, error) {
	if !t.awaitAgent() {
		return len(b), nil
	}

	if _, err := t.w.Write(bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n"))); err != nil {
		return 0, err
	}
	return len(b), http.NewResponseController(t.w).Flush()
}

// watchPauses records in the timeline when the kernel stops and resumes a task's program.
func (l *Lab) watchPauses(ctx context.Context, t *instance) {
	last := "resumed"
	for wait.Sleep(ctx, beat) {
		state := "resumed"
		if t.proc.Paused() {
			state = "paused"
		}

		if state != last {
			l.logEvent(event{Event: "process", Task: t.task.ID, Detail: state})
		}
		last = state
	}
}

// DropPackets implements packet loss for package agent. It uses the firewall, because netem is often unavailable.
func (p platform) DropPackets(ctx context.Context, percent int, to, exempt []string) error {
	var rules strings.Builder
	addRules := func(destinations []string, verdict string) {
		for _, d := range destinations {
			if !strings.Contains(d, ":") { // the lab has no IPv6 traffic
				fmt.Fprintf(&rules, "ip daddr %s %s\n", d, verdict)
			}
		}
	}

	rules.WriteString("table ip packetloss\ndelete table ip packetloss\ntable ip packetloss {\nchain out {\n")
	rules.WriteString("type filter hook postrouting priority 0;\noifname lo accept\n")
	addRules(exempt, "accept")
	addRules(to, fmt.Sprintf("numgen random mod 100 <= %d drop", percent-1))
	rules.WriteString("}\n}\n")
	if err := p.task.place.Run(ctx, rules.String(), "nft", "-f", "-"); err != nil {
		return err
	}

	p.lab.logEvent(event{Event: "packet loss", Task: p.task.task.ID, Detail: fmt.Sprintf("%d%% to %v", percent, to)})
	return nil
}
