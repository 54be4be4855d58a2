//go:build unix

package local

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"syscall"
)

// group is the process group of a node and its children. Its leader is a shell that kills the group when its input is
// closed, which happens however this process exits. Unlike Linux's parent-death signal, that also reaches a node that
// was started by a script.
type group struct {
	guard *exec.Cmd
	input io.Closer
}

// startGroup starts cmd in a new group. The caller must call close.
func startGroup(ctx context.Context, cmd *exec.Cmd) (*group, error) {
	guard := exec.CommandContext(context.WithoutCancel(ctx), "/bin/sh", "-c", "trap '' HUP INT TERM; read line; kill -s KILL 0")
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := guard.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := guard.Start(); err != nil {
		return nil, err
	}

	g := &group{guard, input}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: guard.Process.Pid}
	if err := cmd.Start(); err != nil {
		g.close()
		return nil, err
	}
	return g, nil
}

func (g *group) kill() error   { return syscall.Kill(-g.guard.Process.Pid, syscall.SIGKILL) }
func (g *group) resume() error { return syscall.Kill(-g.guard.Process.Pid, syscall.SIGCONT) }

func (g *group) pause() error {
	return errors.Join(syscall.Kill(-g.guard.Process.Pid, syscall.SIGSTOP), g.guard.Process.Signal(syscall.SIGCONT))
}

// close kills the remaining processes. The group must not be used afterwards, because its ID can be reused.
func (g *group) close() {
	_ = g.input.Close()
	_ = g.guard.Wait() // it has killed itself
}
