//go:build unix

package supervisor

import (
	"io"
	"os/exec"
	"strconv"
	"syscall"
)

// startGuard starts a shell that kills the process pid if this process exits before it has called release. The shell
// detects the exit as the end of its input. It has its own process group, so that it survives the terminal's signals.
func startGuard(pid int) (release func(), err error) {
	guard := exec.Command("/bin/sh", "-c", "read line || kill -s KILL "+strconv.Itoa(pid)) //nolint:noctx // release stops it
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := guard.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := guard.Start(); err != nil {
		return nil, err
	}

	return func() {
		_, _ = io.WriteString(input, "\n") // fails only if the guard has exited
		_ = guard.Wait()
	}, nil
}
