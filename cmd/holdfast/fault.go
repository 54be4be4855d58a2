package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// maxFaultDuration limits --for.
	maxFaultDuration = 5 * time.Minute
	// revertTimeout limits the attempts to revert a fault.
	revertTimeout = 10 * time.Minute

	// ECS Exec does not return a command's exit code, so package internal/dev/chaos/onecs looks for these lines.
	faultConfirmed = "fault confirmed:"
	faultReverted  = "fault reverted:"
)

// faultCmd injects a fault into the ECS task in which it runs.
type faultCmd struct {
	Kind  string        `arg:"" enum:"kill,pause,cut,check" help:"kill, pause or cut. With check, only report whether the task accepts faults."`
	Peers []netip.Addr  `arg:"" optional:"" help:"For cut, the IP addresses of the tasks to which packets are dropped."`
	For   time.Duration `default:"15s" help:"Duration of pause and cut, at most 5m."`
}

// Run implements the command.
func (c *faultCmd) Run(e *environment) error {
	if err := c.validate(os.Getenv("HOLDFAST_ALLOW_FAULTS")); err != nil {
		return err
	}
	return c.inject(e)
}

func (c *faultCmd) validate(allowed string) error {
	switch {
	case allowed != "true":
		return usagef("faults are allowed only in an ECS task that was deployed with Faults=true")
	case c.For <= 0 || c.For > maxFaultDuration:
		return usagef("--for must be positive and at most 5m; got %v", c.For)
	case c.Kind == "cut" && len(c.Peers) == 0:
		return usagef("cut requires the IP address of at least one other task")
	case c.Kind != "cut" && len(c.Peers) > 0:
		return usagef("%s takes no addresses, because it applies to the task in which it runs", c.Kind)
	}
	return nil
}

// hold starts a fault, and reverts it after c.For or when ctx is done. It also reverts a failed start, which may have
// taken effect. Errors of the output are ignored, because the operator's session may be lost.
func (c *faultCmd) hold(ctx context.Context, out io.Writer, start, revert func(context.Context) error) error {
	err := start(ctx)
	if err == nil {
		_, _ = fmt.Fprintln(out, faultConfirmed, c.Kind, "for", c.For)
		wait.Sleep(ctx, c.For)
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revertTimeout)
	defer cancel()
	if failed := revert(ctx); failed != nil {
		return errors.Join(err, fmt.Errorf("the fault may still be active, so stop this task: %w", failed))
	}

	if err == nil {
		_, _ = fmt.Fprintln(out, faultReverted, c.Kind)
	}
	return err
}

// findNodeProcess returns the ID of the only process in a proc file system that runs a serve command.
func findNodeProcess(proc fs.FS) (int, error) {
	var found []int
	names, _ := fs.Glob(proc, "[0-9]*/cmdline") // the pattern is valid
	for _, name := range names {
		text, _ := fs.ReadFile(proc, name) // the process may have exited
		args := strings.Split(string(text), "\x00")
		if pid, err := strconv.Atoi(path.Dir(name)); err == nil && len(args) > 1 && args[1] == "serve" {
			found = append(found, pid)
		}
	}

	switch {
	case len(found) != 1:
		return 0, fmt.Errorf("exactly one process must run the command serve; found %d", len(found))
	case found[0] == 1:
		return 0, errors.New("the node is process 1, which ignores SIGKILL and SIGSTOP from its own container; set InitProcessEnabled")
	}
	return found[0], nil
}
