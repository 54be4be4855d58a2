package task

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// RunSession runs a program as ECS Exec does: as root, in all namespaces of the container, and with its environment.
// When ctx is done, the program is killed, but its children are not.
func (p *Process) RunSession(ctx context.Context, out io.Writer, args ...string) error {
	options := []string{"-t", strconv.Itoa(p.PID()), "-m", "-n", "-u", "-i", "-p", "-r", "-w", "--"}
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "nsenter", append(options, args...)...)
	cmd.Env = p.order.Env
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.WaitDelay = 3 * time.Second // out may delay the first write
	if err := cmd.Start(); err != nil {
		return err
	}

	// Killing nsenter itself would leave its child unreaped, which would prevent the container from exiting.
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		for wait.Sleep(running, 20*time.Millisecond) {
			if child := findChild(cmd.Process.Pid); child != 0 {
				_ = syscall.Kill(child, syscall.SIGKILL) // it may have exited
			}
		}
	})
	defer stop()

	return cmd.Wait()
}

// Paused reports whether a signal has stopped the process.
func (p *Process) Paused() bool { return hasStatus(p.PID(), "State:\tT") }

// findChild returns the lowest ID among the children of a process, or 0 if it has none.
func findChild(parent int) (child int) {
	entries, _ := os.ReadDir("/proc") // without entries, no child is found
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err == nil && (child == 0 || pid < child) && hasStatus(pid, fmt.Sprintf("PPid:\t%d\n", parent)) {
			child = pid
		}
	}
	return child
}

// hasStatus reports whether a line in the status file of a process starts with prefix.
func hasStatus(pid int, prefix string) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && strings.Contains(string(status), "\n"+prefix)
}
