//go:build unix && !linux

package supervisor

import (
	"os"
	"syscall"
)

// processAttributes shields the nodes from Ctrl-C in the terminal, so that the supervisor can stop
// them.
func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func terminate(p *os.Process) error { return p.Signal(syscall.SIGTERM) }

// killWithParent kills a process if this process exits before it has called release.
func killWithParent(pid int) (release func(), err error) { return startGuard(pid) }
